"""The system to subclass for a failover script."""

from outlast._internal.systems.streaming.system import StreamingSystem as StreamingSystem
from outlast.moved import keep_released_names

keep_released_names(__name__)

"""The cluster to subclass for a failover script."""

from outlast._internal.systems.streaming.cluster import StreamingCluster as StreamingCluster
from outlast.moved import keep_released_names

keep_released_names(__name__)

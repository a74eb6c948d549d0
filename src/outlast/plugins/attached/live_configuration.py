"""The settings that are read from an attached cluster."""

from outlast._internal.places.attached.live_configuration import LiveConfiguration as LiveConfiguration
from outlast._internal.places.attached.live_configuration import LiveNode as LiveNode
from outlast.moved import keep_released_names

keep_released_names(__name__)

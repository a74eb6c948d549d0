"""The interfaces for testing a failover script on plain streaming replication."""

from outlast.moved import keep_released_names

keep_released_names(__name__)

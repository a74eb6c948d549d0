"""The interfaces for SQL workloads."""

from outlast.moved import keep_released_names

keep_released_names(__name__)

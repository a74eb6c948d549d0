"""The interfaces for attaching a user's own cluster."""

from outlast.moved import keep_released_names

keep_released_names(__name__)

"""The interfaces for routes to PostgreSQL."""

from outlast.moved import keep_released_names

keep_released_names(__name__)

"""The interfaces of built-in plugins that other plugins may use. See docs/contributing/plugins.md."""

from outlast.moved import keep_released_names

keep_released_names(__name__)

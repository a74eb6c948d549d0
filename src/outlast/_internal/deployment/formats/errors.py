"""The errors that the parsers and editors of several formats raise."""

from __future__ import annotations

from outlast._internal.base.errors import ConfigError


class NotEditableError(Exception):
    """A file cannot express a change, or cannot be changed without affecting something else."""


class YamlLimitError(ConfigError):
    """Raised when a YAML file exceeds Outlast's limits, although the program that it configures may accept it."""

"""The errors for a file that is not in a format which Outlast can read."""

from __future__ import annotations

from outlast.errors import ConfigError


class UnrenderedError(ConfigError):
    """A file holds a placeholder where a value should be."""

    _has_own_kind = False


class UnknownFormatError(ConfigError):
    """No importer recognises a file."""

    _has_own_kind = False

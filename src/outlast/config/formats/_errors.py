"""The errors for a file whose format Outlast cannot read."""

from __future__ import annotations

from outlast.errors import ConfigError


class UnrenderedError(ConfigError):
    """The file is an unrendered template: it contains a placeholder instead of a value."""

    _has_own_kind = False


class UnknownFormatError(ConfigError):
    """No importer recognises a file."""

    _has_own_kind = False

"""The limits, types and error class that all parsers share."""

from __future__ import annotations

from outlast._internal.base.errors import ConfigError

DEPTH_MAX = 32
"""The maximum nesting depth. It is far more than Outlast's files need, and far below Python's recursion limit."""

VALUES_MAX = 20_000
"""The maximum number of values in a document after its aliases are expanded."""

TOO_MANY = f"contains more than {VALUES_MAX} values"

INCLUDED_MAX = 100
"""The most included files that are read for one file, directly or indirectly."""

INCLUDES_ITSELF = "the file includes itself, directly or through other files"

INT_DIGITS_MAX = 40
"""The maximum number of digits in an integer.

Every 64-bit integer has fewer digits, and int() raises an error for a string of several thousand digits.
"""

TOO_LARGE = "the number does not fit in 64 bits"

Path = tuple[str | int, ...]
"""The position of a value in a document: the keys and list indices that lead to it from the root."""

Lines = dict[Path, int]
"""The 1-based line on which each key or list item begins. For a missing path, use its parent's line."""


class ReadError(Exception):
    """A syntax error or an exceeded limit. ``line`` is 1-based, or None if the line is unknown."""

    def __init__(self, message: str, line: int | None = None, *, hint: str | None = None) -> None:
        super().__init__(message)
        self.message = message
        self.line = line
        self.hint = hint


class ReadLimitError(ReadError):
    """The text exceeds one of Outlast's limits, although the program that it configures may accept it."""


class UnrenderedError(ConfigError):
    """The file is an unrendered template: it contains a placeholder instead of a value."""

    has_own_kind = False


class UnworkableClusterError(ConfigError):
    """The files were understood, and describe a cluster that cannot start or cannot fail over."""

    has_own_kind = False


class UnknownFormatError(ConfigError):
    """No importer recognises a file."""

    has_own_kind = False

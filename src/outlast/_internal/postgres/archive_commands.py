"""Recognises an ``archive_command`` that stores nothing.

Both the review of the user's files and the check of a running server's archiving use this test.
"""

from __future__ import annotations

import re
from typing import Final

_NO_OPERATION: Final = re.compile(
    r"((\S*/)?true|:)( [^|;&<>`$]*)?|exit 0|cd \.|(\S*/)?(cp|cat) \S*%p\S* >? ?/dev/null"
)


def stores_nothing(command: str) -> bool:
    """Return whether a command certainly succeeds without storing the file."""
    return _NO_OPERATION.fullmatch(command.partition(" #")[0].strip().removesuffix(";")) is not None

"""Detects the encoding of a text file from its first bytes."""

from __future__ import annotations

import codecs
from typing import Final

HEAD_BYTES: Final = 4
"""The number of bytes that ``detect_encoding`` needs from the start of a file."""

SAVE_AS_UTF8: Final = "save the file as UTF-8"

_BY_MARK: Final = (
    (codecs.BOM_UTF32_LE, "utf-32"),  # checked first, because it starts with the UTF-16 mark
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)


def detect_encoding(head: bytes) -> str:
    """Return the codec for a file that begins with these bytes. The codec removes a byte order mark.

    Windows PowerShell's ``>`` writes UTF-16. Without a byte order mark, UTF-16 is recognised by its zero
    bytes, on the assumption that the text begins with ASCII.
    """
    for mark, codec in _BY_MARK:
        if head.startswith(mark):
            return codec
    even, odd = head[0:4:2], head[1:4:2]
    if odd and all(even) and not any(odd):
        return "utf-16-le"
    if odd and all(odd) and not any(even):
        return "utf-16-be"
    return "utf-8-sig"

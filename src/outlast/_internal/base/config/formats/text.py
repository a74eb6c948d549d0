"""Turns the bytes of a configuration file into text, whichever editor or shell saved it."""

from __future__ import annotations

import re
from typing import Final

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.text_encoding import SAVE_AS_UTF8, detect_encoding

UNDECODED: Final = "\ufdd0"
"""The stand-in for a non-UTF-8 byte in a comment. Unicode reserves this code point for a program's internal use."""

NOT_UTF8: Final = "not valid UTF-8"

_BAD_BYTE: Final = re.compile("[\udc80-\udcff]")
_NEWLINE: Final = re.compile(r"\r\r?\n|\r")
QUOTED: Final = re.compile(r"""(?<!\w)(?:'[^']*+'?|"(?>(?:[^"\\]|\\.)*)"?)""")
"""Matches a quoted value, up to the end of the line if it is not closed. An apostrophe in a word is not a quote."""
_QUOTED_OR_COMMENT: Final = re.compile(rf"{QUOTED.pattern}|(?P<comment>^\s*+;|(?<!\S)#)")


def decode(content: bytes, *, file: str) -> str:
    """Return a file's text, with LF line endings and no byte order mark.

    Comments may be in a legacy code page such as cp1252. Values must not be, because the code page cannot be
    determined. Raises ConfigError, with the line number, for text that cannot be decoded.
    """
    encoding = detect_encoding(content)
    try:
        text = content.decode(encoding, "surrogateescape" if encoding == "utf-8-sig" else "strict")
    except UnicodeDecodeError as error:
        line = content[: error.start].decode(encoding, "replace").count("\n") + 1
        message = f"the file starts as {encoding[:6].upper()} text, but is truncated or mixes encodings"
        raise ConfigError(message, file=file, line=line, hint=SAVE_AS_UTF8) from error
    text = _NEWLINE.sub("\n", text)
    if "\0" not in text and (text.isascii() or not _BAD_BYTE.search(text)):
        return text
    for number, content_line in enumerate(text.split("\n"), start=1):
        if "\0" in content_line:
            hint = f"the file is binary, or PowerShell's >> appended UTF-16 to it; {SAVE_AS_UTF8}"
            raise ConfigError(NOT_UTF8, file=file, line=number, hint=hint)
        if _BAD_BYTE.search(content_line) and _BAD_BYTE.search(without_comment(content_line)):
            hint = f"a value on this line is in another encoding, such as cp1252; {SAVE_AS_UTF8}"
            raise ConfigError(NOT_UTF8, file=file, line=number, hint=hint)
    return _BAD_BYTE.sub(UNDECODED, text)


def decode_leniently(content: bytes) -> str:
    """Decode as ``decode`` does, but replace invalid bytes. The file's program may accept a legacy code page."""
    try:
        return decode(content, file="")
    except ConfigError:
        return _NEWLINE.sub("\n", content.decode(detect_encoding(content), errors="replace"))


def without_comment(line: str) -> str:
    """Strip a line's comment, which starts at a leading ``;`` or at an unquoted ``#`` that begins a word."""
    start = next((match.start() for match in _QUOTED_OR_COMMENT.finditer(line) if match["comment"]), None)
    return line[:start]

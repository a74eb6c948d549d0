"""Finds the ways in which a file differs from plain UTF-8 with Unix line ends, and undoes some of them."""

from __future__ import annotations

import codecs
import re
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from outlast._internal.base.config.formats.text import without_comment
from outlast._internal.base.text_encoding import detect_encoding

_BAD_BYTE: Final = re.compile("[\udc80-\udcff]")
_LONE_CR: Final = re.compile(r"\r[^\r\n]")


class EncodingFlaw(Enum):
    """A way in which a file differs from plain UTF-8. Whether a flaw matters depends on the reading program."""

    UTF16 = auto()
    UTF16_WITHOUT_BOM = auto()
    UTF32 = auto()
    BOM_BEFORE_SETTING = auto()
    BOM_BEFORE_COMMENT = auto()
    """A byte order mark precedes a comment or an empty line."""
    CR_AFTER_COMMENT = auto()
    """Lines end in CR alone, and the file has a ``#``. A program that expects LF reads the rest as one comment."""
    CR = auto()
    CRLF = auto()
    NUL = auto()
    NUL_IN_COMMENT = auto()
    NUL_AT_END = auto()
    CODE_PAGE = auto()
    CODE_PAGE_IN_COMMENT = auto()
    """A byte that is not UTF-8 occurs on a line that has only a comment."""


def encoding_flaws(content: bytes) -> dict[EncodingFlaw, int]:
    """Return each flaw of a file, with the first line that has it."""
    codec = detect_encoding(content)
    if codec != "utf-8-sig":
        marked = {"utf-16": EncodingFlaw.UTF16, "utf-32": EncodingFlaw.UTF32}
        return {marked.get(codec, EncodingFlaw.UTF16_WITHOUT_BOM): 1}
    text, flaws = content.decode(codec, "surrogateescape"), dict[EncodingFlaw, int]()
    if content.startswith(codecs.BOM_UTF8):
        has_setting = not _is_comment(re.split("[\r\n]", text, maxsplit=1)[0])
        flaws[EncodingFlaw.BOM_BEFORE_SETTING if has_setting else EncodingFlaw.BOM_BEFORE_COMMENT] = 1
    if len(_LONE_CR.findall(text)) >= max(1, text.count("\n")):
        flaws[EncodingFlaw.CR_AFTER_COMMENT if "#" in text else EncodingFlaw.CR] = 1
        text = text.replace("\r", "\n")
    if "\r\n" not in text and "\0" not in text and not _BAD_BYTE.search(text):
        return flaws
    lines = text.rstrip("\0 \t\r\n").split("\n")
    for number, line in enumerate(lines, start=1):
        if "\0" in line:
            is_in_code = "\0" in without_comment(line)
            flaws.setdefault(EncodingFlaw.NUL if is_in_code else EncodingFlaw.NUL_IN_COMMENT, number)
        if _BAD_BYTE.search(line):
            flaw = EncodingFlaw.CODE_PAGE_IN_COMMENT if _is_comment(line) else EncodingFlaw.CODE_PAGE
            flaws.setdefault(flaw, number)
    if "\r\n" in text:
        flaws[EncodingFlaw.CRLF] = text.count("\n", 0, text.index("\r\n")) + 1
    if text.rstrip(" \t\r\n").endswith("\0"):
        flaws[EncodingFlaw.NUL_AT_END] = len(lines)
    return flaws


def _is_comment(line: str) -> bool:
    return line.lstrip()[:1] in ("", "#", ";")


@dataclass(frozen=True, slots=True)
class Resave:
    """An edit that changes only how a file is stored, such as its byte order mark or its line ends."""

    convert: Callable[[bytes], bytes]

    def __call__(self, text: str) -> str:
        """Return the text unchanged. The real change is ``convert``, which the caller applies to the file's bytes."""
        return text


WITHOUT_BOM: Final = Resave(lambda content: content.removeprefix(codecs.BOM_UTF8))
WITH_UNIX_LINE_ENDS: Final = Resave(lambda content: re.sub(rb"\r\r?\n", b"\n", content))

"""Detects the format of a history from its first bytes."""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import HistoryError
from outlast._internal.base.text_encoding import detect_encoding
from outlast._internal.results.history.formats import cobra, dbcop
from outlast._internal.results.history.formats.definition import FORMAT_DEFINITIONS, FormatDefinition
from outlast._internal.results.history.formats.files import open_bytes, unreadable
from outlast._internal.results.history.formats.jepsen_store import is_jepsen_run, store_history

_HEAD: Final = 1 << 16
_BINCODE: Final = b"\0" * 4
"""Bytes 4 to 7 of a DBCop file: the upper half of the history's little-endian 64-bit ID. They are zero in practice."""
_RECORDS: Final = (b"R", b"W", b"C")
"""The record types that may follow the start of a transaction in a Cobra log."""
_LINES: Final = (
    ("plume", re.compile(r"\s*[rw]\(\s*-?\d+\s*,\s*-?\d+\s*,\s*-?\d+\s*,\s*-?\d+\s*\)\s*")),
    (
        "porcupine-kv",
        re.compile(r'\s*\{:process \d+, :type :\w+, :f :(get|put|append), :key ".*", :value .*\}\s*'),
    ),
    ("jepsen-txt", re.compile(r"[^\t]+\t:\w+\t:\S+\t.*")),
)
_EDN: Final = re.compile(r"[\[({#;:\s,]")


def guess_format(path: Path) -> str:
    """Return the format of a file or directory. Raises HistoryError if it is not recognised."""
    with unreadable(str(path)):
        if path.is_dir():
            guess = _of_folder(path)
        else:
            with open_bytes(path) as stream:
                guess = guess_of(stream.read(_HEAD), path.name)
    if guess is None:
        raise HistoryError(
            "cannot detect the history format", file=str(path), hint="specify it with --format"
        )
    return guess


def guess_text_format(text: str) -> str:
    """Return the format of a text. Raises HistoryError if it is not recognised."""
    guess = guess_of(text[:_HEAD].encode())
    if guess is None:
        raise HistoryError("cannot detect the history format", hint="specify the format")
    return guess


def guess_of(head: bytes, name: str = "") -> str | None:
    """Return the format that a file's first bytes and its name suggest, or None if they match no known format."""
    if head[:1] == b"S" and b"\0" in head[:9] and head[9:10] in _RECORDS and name != dbcop.FILE:
        return "cobra"
    if not head.strip(b"\0"):  # a file may contain only zeros after a power loss
        return None if head else "jepsen-edn"
    if len(head) >= 8 and (name == dbcop.FILE or head[4:8] == _BINCODE):
        return "dbcop"
    text = head.decode(detect_encoding(head), errors="replace")
    if guess := _declared(text, FORMAT_DEFINITIONS.built_in()):
        return guess
    line = next((line for line in text.splitlines() if line.strip()), "")
    for format_, pattern in _LINES:
        if pattern.fullmatch(line):
            return format_
    begin = text.lstrip(" \t\r\n[")
    if begin.startswith('{"') or (begin[:1] == "{" and begin[1:].lstrip()[:1] == '"'):
        return "dbcop" if '"variable"' in begin and '"params"' in begin else "json"
    if name.endswith((".json", ".jsonl")):
        return "json"
    if not text.strip() or _EDN.match(text):
        return "jepsen-edn"
    return _declared(text, FORMAT_DEFINITIONS.values())


def _declared(text: str, formats: Iterable[FormatDefinition]) -> str | None:
    return next((each.name for each in formats if each.begins and each.begins(text)), None)


def _of_folder(path: Path) -> str | None:
    if (path / "run.json").is_file():
        return "outlast"
    if (path / dbcop.FILE).is_file():
        return "dbcop"
    if any(path.glob(f"*{cobra.SUFFIX}")) and not is_jepsen_run(path):
        return "cobra"
    marked = (each for each in FORMAT_DEFINITIONS.values() if each.marker)
    if guess := next((each.name for each in marked if any(path.glob(each.marker))), None):
        return guess
    history = store_history(path)
    return guess_format(history) if history else None

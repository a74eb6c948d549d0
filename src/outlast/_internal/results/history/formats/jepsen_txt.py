"""Reads Jepsen's ``history.txt``.

Each line is one event with tab-separated fields: process, type, function, value and an optional error. Every
field except the error is EDN. Source: jepsen.util op->str, print-history.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.history.formats.edn import read_forms
from outlast._internal.results.history.formats.jepsen_events import event_ops
from outlast._internal.results.history.formats.limits import ReadingTimeoutError
from outlast._internal.results.history.op import Ops


def read_jepsen_txt(lines: Iterable[str], file: str | None = None) -> Ops:
    """Return the client ops of a history.txt. Raises HistoryError, naming the line. O(length)."""
    return event_ops(_events(lines, file), file)


def _events(lines: Iterable[str], file: str | None) -> Iterator[tuple[dict[str, Any], int]]:
    read: dict[str, Any] = {}
    for number, line in enumerate(lines, 1):
        if not line.strip():
            continue
        fields = line.rstrip("\r\n").split("\t", 4)
        if len(fields) < 4:
            raise HistoryError(
                f"expected a tab-separated process, type, function and value, got {line.strip()[:60]!r}",
                file=file,
                line=number,
            )
        event: dict[str, Any] = {}
        for name, text in zip((":process", ":type", ":f"), fields, strict=False):
            if text not in read:
                read[text] = _form(text, file, number)
            event[name] = read[text]
        event[":value"] = _form(fields[3], file, number)
        if len(fields) > 4:
            event[":error"] = fields[4].strip()
        yield event, number


def _form(text: str, file: str | None, line: int) -> Any:
    """Parse a field, which must contain exactly one EDN form."""
    try:
        forms = read_forms(f"[{text}\n]")  # read_forms() strips an outer vector, so supply one
    except ReadingTimeoutError:
        raise
    except HistoryError as error:
        message = str(error).partition(": ")[2]
        raise HistoryError(f"{message}: {text.strip()[:60]!r}", file=file, line=line) from None
    if len(forms) != 1:
        raise HistoryError(f"expected exactly one value, got {text.strip()[:60]!r}", file=file, line=line)
    return forms[0][0]

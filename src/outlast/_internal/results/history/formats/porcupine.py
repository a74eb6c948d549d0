"""Porcupine's key-value log. Source: anishathalye/porcupine, porcupine_test.go."""

from __future__ import annotations

import re
from typing import Final

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.history.formats.events import EventPairer
from outlast._internal.results.history.op import Ops, Outcome

_KV_LINE: Final = re.compile(
    r"\s*\{:process (?P<process>\d+), :type :(?P<type>invoke|ok|fail|info), :f :(?P<f>get|put|append), "
    r':key "(?P<key>.*)", :value (?:nil|"(?P<value>.*)")\}\s*'
)
OUTCOMES: Final = {"ok": Outcome.OK, "fail": Outcome.FAIL, "info": Outcome.INFO}


def read_porcupine_kv(text: str, file: str | None = None) -> Ops:
    """Return the operations in Porcupine's key-value log: get, put and append on string keys. O(length).

    A key has the value "" until it is written.

    Raises:
        HistoryError: A line is not a valid event. The error names the line.
    """
    pairer = EventPairer(file)
    for number, line in numbered_lines(text):
        match = _KV_LINE.fullmatch(line)
        if match is None:
            raise HistoryError(f"not a key-value operation: {line[:80]!r}", file=file, line=number)
        process, value = int(match["process"]), match["value"]
        if match["type"] == "invoke":
            pairer.invoke(process, match["f"], match["key"], value, line=number)
        else:
            pairer.complete(process, OUTCOMES[match["type"]], value, f=match["f"], line=number)
    return pairer.ops()


def numbered_lines(text: str) -> list[tuple[int, str]]:
    """Return the lines that are not blank, each with its number."""
    return [(number, line) for number, line in enumerate(text.splitlines(), 1) if line.strip()]

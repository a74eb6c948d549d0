"""Reads Jepsen's events in the JSON form that elle-cli accepts: objects in one array, or one after another.

JSON has strings where EDN has keywords: in ``type``, ``f`` and the function of each micro-operation. An object key that
looks like an integer is read as one, because JSON has no integer keys. A process called "nemesis" is not a client.
Source: ligurio/elle-cli, cli.clj read-json-history.
"""

from __future__ import annotations

import io
import re
from collections.abc import Iterator
from itertools import islice
from typing import Any, Final, TextIO

from outlast._internal.results.history.formats.edn import Keyword
from outlast._internal.results.history.formats.fast_events import Syntax
from outlast._internal.results.history.formats.jepsen_events import event_ops
from outlast._internal.results.history.formats.json_values import json_values
from outlast._internal.results.history.op import Ops

_KEYWORDS: Final = frozenset({"type", "f"})
_INTEGER: Final = re.compile(r"-?(0|[1-9]\d*)")
_NO_CLIENTS: Final = ("nemesis", ":nemesis")


def read_json(stream: TextIO, file: str | None = None) -> Ops:
    """Return the client operations of a JSON history.

    This reader parses every event in full. It is slower than the template-based reader, but accepts any valid file.

    Raises:
        HistoryError: The history is invalid. The error names the line.
    """
    return event_ops(_events(stream, file), file)


def _events(stream: TextIO, file: str | None, first_line: int = 1) -> Iterator[tuple[Any, int]]:
    for value, line in json_values(stream, file, first_line):
        yield _event(value) if isinstance(value, dict) else value, line


def _ending(opening: str, rest: str, line: int, file: str | None) -> Iterator[tuple[Any, int]]:
    """Parse the end of a file whose earlier events were already read, and yield each event with its line.

    To make ``rest`` parse on its own, the file's opening bracket (if any) and a dummy ``{}`` are put before it. The
    dummy is left out of the result.
    """
    return islice(_events(io.StringIO(opening.strip() + "{}" + rest), file, line), 1, None)


JSON_EVENTS: Final = Syntax(
    is_json=True,
    opening=re.compile(r"[ \t\r\n]*\["),
    records=lambda text, _: list(_ending("", text, 0, None)),
    ending=_ending,
    general=read_json,
)


def _event(value: dict[str, Any]) -> dict[str, Any]:
    event: dict[str, Any] = {}
    for name, item in value.items():
        if name in _KEYWORDS and isinstance(item, str):
            event[":" + name] = Keyword(":" + item.removeprefix(":"))
        elif name == "process":
            event[":process"] = Keyword(":nemesis") if item in _NO_CLIENTS else _with_integers(item)
        else:
            event[":" + name] = _with_integers(item)
    return event


def _with_integers(value: Any) -> Any:
    if isinstance(value, dict):
        return {
            int(key) if _INTEGER.fullmatch(key) else key: _with_integers(item) for key, item in value.items()
        }
    if isinstance(value, list):
        return [_with_integers(item) if type(item) in (list, dict) else item for item in value]
    return value

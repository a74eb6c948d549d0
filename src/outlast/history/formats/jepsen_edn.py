"""Jepsen's histories in EDN: one map an event, bare, in [ ] or in ( ), with comments, tagged or not."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, Final

from outlast.errors import HistoryError
from outlast.history.formats.edn import DEPTH_MAX, line_of, read_forms
from outlast.history.formats.event_columns import GeneralReaderNeededError
from outlast.history.formats.fast_events import Syntax
from outlast.history.formats.jepsen_events import event_ops
from outlast.history.op import Ops


def read_jepsen_edn(text: str, file: str | None = None) -> Ops:
    """Return the client ops of a Jepsen history: the general reader.

    text: the whole file. Raises HistoryError, naming the line, for text that is cut short and for events that
    make no sense (``event_ops``). O(length).
    """
    return event_ops(read_forms(text, file), file, lambda offset: line_of(text, offset))


def _records(text: str, wrapped: bool) -> list[tuple[Any, int]]:
    """Read text with one more form after it, which a comment or a #_ that is not over would swallow."""
    forms = read_forms(text + " nil", depth_max=DEPTH_MAX - wrapped)
    if not forms or forms.pop()[1] <= len(text):
        raise HistoryError("incomplete record")
    return list(_with_lines(forms, text, 0))


def _ending(opening: str, rest: str, line: int, file: str | None) -> Iterator[tuple[Any, int]]:
    """Read the file as if the events before the rest were one empty map and blank lines."""
    text = opening + "{}" + "\n" * (line - 1 - opening.count("\n")) + rest
    forms = read_forms(text, file)
    if not forms or forms[0] != ({}, len(opening)):  # something follows the closing bracket
        raise GeneralReaderNeededError
    return _with_lines(forms[1:], text, 1)


def _with_lines(forms: list[tuple[Any, int]], text: str, line: int) -> Iterator[tuple[Any, int]]:
    """Yield forms with their lines instead of their offsets. line: of the start of the text."""
    counted = 0
    for form, offset in forms:
        line, counted = line + text.count("\n", counted, offset), offset
        yield form, line


EDN: Final = Syntax(
    is_json=False,
    opening=re.compile(r"(?:[\s,]+|;[^\n]*\n)*+[\[(]"),
    records=_records,
    ending=_ending,
    general=lambda stream, file: read_jepsen_edn(stream.read(), file),
)

"""Reads Jepsen's histories in EDN.

Each event is a map, which may be tagged. The maps may be enclosed in ``[ ]`` or ``( )``, and comments are
allowed.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, Final

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.history.formats.edn import DEPTH_MAX, line_of, read_forms
from outlast._internal.results.history.formats.event_columns import GeneralReaderNeededError
from outlast._internal.results.history.formats.fast_events import Syntax
from outlast._internal.results.history.formats.jepsen_events import event_ops
from outlast._internal.results.history.op import Ops


def read_jepsen_edn(text: str, file: str | None = None) -> Ops:
    """Return the client operations of a Jepsen history. O(length).

    This reader parses every event in full. It is slower than the template-based reader, but accepts any valid file.

    Args:
        text: The entire file.

    Raises:
        HistoryError: The text is truncated, or an event is invalid (see ``event_ops``). The error names the
            line.
    """
    return event_ops(read_forms(text, file), file, lambda offset: line_of(text, offset))


def _records(text: str, wrapped: bool) -> list[tuple[Any, int]]:
    """Parse complete records, or raise HistoryError.

    A sentinel ``nil`` is appended before parsing. If it is missing from the result, the text ended inside a comment
    or after ``#_`` (EDN's discard marker), and so is incomplete.
    """
    forms = read_forms(text + " nil", depth_max=DEPTH_MAX - wrapped)
    if not forms or forms.pop()[1] <= len(text):
        raise HistoryError("incomplete record")
    return list(_with_lines(forms, text, 0))


def _ending(opening: str, rest: str, line: int, file: str | None) -> Iterator[tuple[Any, int]]:
    """Parse the end of a file whose earlier events were already read, and yield each event with its line.

    A dummy ``{}`` replaces the earlier events, and blank lines keep the line numbers correct.
    """
    text = opening + "{}" + "\n" * (line - 1 - opening.count("\n")) + rest
    forms = read_forms(text, file)
    if not forms or forms[0] != ({}, len(opening)):  # something follows the closing bracket
        raise GeneralReaderNeededError
    return _with_lines(forms[1:], text, 1)


def _with_lines(forms: list[tuple[Any, int]], text: str, line: int) -> Iterator[tuple[Any, int]]:
    """Yield each form with its line number instead of its offset. ``line`` is the number of the text's first line."""
    counted = 0
    for form, offset in forms:
        line, counted = line + text.count("\n", counted, offset), offset
        yield form, line


EDN: Final = Syntax(
    is_json=False,
    opening=re.compile(r"(?>(?:[\s,]+|;[^\n]*\n)*)[\[(]"),
    records=_records,
    ending=_ending,
    general=lambda stream, file: read_jepsen_edn(stream.read(), file),
)

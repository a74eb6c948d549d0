"""A fast reader for Jepsen histories in EDN and JSON. It converts the text to columns of events, chunk by chunk.

Each record is reduced to a *skeleton*, which is its text without the integers (see ``skeletons.py``). Each
distinct skeleton is parsed into a cached event template called a *shape* (see ``shapes.py``). A record whose
skeleton has a shape therefore costs one dictionary lookup. Any other record goes to the full parser. If the record
does not parse on its own, the following records are appended to it. The full parser also reads the end of the file,
which is where syntax errors are raised. The total cost is linear in the length of the text, plus the cost of pairing
the events.
"""

from __future__ import annotations

import re
from array import array
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Final, TextIO

import numpy as np

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.history.formats.event_columns import EventColumns, GeneralReaderNeededError
from outlast._internal.results.history.formats.limits import ReadingTimeoutError, check_deadline
from outlast._internal.results.history.formats.pairing import paired
from outlast._internal.results.history.formats.shapes import SLOTS_MAX, shape_of, with_placeholders
from outlast._internal.results.history.formats.skeletons import count_slots, skeletons
from outlast._internal.results.history.op import I64, Ops

CHUNK_CHARACTERS: Final = 1 << 18
"""The number of characters to read at a time. It is small enough for numpy's work to stay in the CPU cache."""
_SKELETONS_MAX: Final = 50_000
_SKELETON_BYTES_MAX: Final = 4096
_NO_SHAPE: Final = -1


@dataclass(frozen=True, slots=True)
class Syntax:
    """A notation for histories (EDN or JSON), with the parsing functions that the fast path calls.

    Attributes:
        is_json: True for JSON, and False for EDN.
        opening: Matches the text up to and including the bracket that encloses all events, if there is one.
        records: ``records(piece, wrapped)`` parses a piece of the file that ends in ``}``. ``wrapped`` is true if a
            bracket encloses all of the file's events. The result pairs each top-level value with the number of line
            breaks before that value. Raises HistoryError unless the final ``}`` completes a top-level value.
        ending: ``ending(opening_text, rest, first_line, file_name)`` parses the rest of the file, and yields each
            top-level value with its line number. Raises the same errors as ``general``.
        general: The general reader, which parses an entire file without the fast path.
    """

    is_json: bool
    opening: re.Pattern[str]
    records: Callable[[str, bool], list[tuple[Any, int]]]
    ending: Callable[[str, str, int, str | None], Iterator[tuple[Any, int]]]
    general: Callable[[TextIO, str | None], Ops]


def read_events(stream: TextIO, file: str | None, syntax: Syntax) -> Ops:
    """Return the client operations of a history, using the fast path if possible. O(length).

    The result, and any HistoryError, is exactly the same as the general reader's.
    """
    if stream.seekable():
        start = stream.tell()
        try:
            return read_fast(stream, file, syntax)
        except GeneralReaderNeededError:
            stream.seek(start)
    return syntax.general(stream, file)


def read_fast(stream: TextIO, file: str | None, syntax: Syntax) -> Ops:
    """Return the client operations of a history, using only the fast path.

    Raises:
        HistoryError: The history is invalid.
        GeneralReaderNeededError: The fast path cannot handle this file.
    """
    head = stream.read(CHUNK_CHARACTERS)
    opening = found[0] if (found := syntax.opening.match(head)) else ""
    columns = EventColumns(file)
    reader = _RecordReader(syntax, columns, bool(opening), 1 + opening.count("\n"))
    rest = reader.take(_encoded(head[len(opening) :]))
    # Read at least as much as is left over, so that the buffer doubles until a long record fits.
    while more := stream.read(max(CHUNK_CHARACTERS, len(rest))):
        check_deadline()
        rest = reader.take(rest + _encoded(more))
    if not len(columns):
        raise GeneralReaderNeededError
    try:
        for form, line in syntax.ending(opening, _decoded(rest), reader.line, file):
            columns.add_form(form, line)
    except HistoryError as error:
        if syntax.is_json and not isinstance(error, ReadingTimeoutError):
            # The general JSON reader checks each event as it reads it, so it would report an invalid earlier event
            # before this syntax error. ``paired`` checks the events read so far, and raises the same error if one is
            # invalid.
            paired(columns)
        raise
    return paired(columns)


def _encoded(text: str) -> bytes:
    return text.encode(errors="surrogatepass")


def _decoded(text: bytes) -> str:
    return text.decode(errors="surrogatepass")


class _RecordReader(dict[bytes, int]):
    """Parses the records of a history file, and appends their events to ``columns``.

    As a dict, the reader is a cache that maps each skeleton (a record's text without its integers) to its row in
    ``table``. A row is computed the first time that its skeleton occurs.

    Attributes:
        table: Five integers for each skeleton: its size in bytes, the number of integers that were cut out of it,
            its number of line breaks, the number of line breaks before its event begins, and the number of its
            parsed event template (``_NO_SHAPE`` if it has none).
        line: The line on which the unread text begins.
    """

    def __init__(self, syntax: Syntax, columns: EventColumns, wrapped: bool, line: int) -> None:
        self.syntax, self.columns, self.wrapped, self.line = syntax, columns, wrapped, line
        self.table = array("q")

    def __missing__(self, skeleton: bytes) -> int:
        slots = count_slots(skeleton)
        shape, lead, row = _NO_SHAPE, 0, len(self.table) // 5
        if len(skeleton) <= _SKELETON_BYTES_MAX and slots <= SLOTS_MAX:
            self[skeleton] = row
            forms = self._forms(with_placeholders(skeleton) + b"}") or []
            if len(forms) == 1 and (event := shape_of(forms[0][0])) is not None:
                shape, lead = self.columns.add_shape(event), forms[0][1]
        self.table.extend((len(skeleton) + 1, slots, skeleton.count(b"\n"), lead, shape))
        return row

    def take(self, text: bytes) -> bytes:
        """Read the complete records at the start of a text, and return the remaining text."""
        if len(self) > _SKELETONS_MAX:
            self.clear()
            del self.table[:]
        cut = skeletons(text, self.columns.runs, is_json=self.syntax.is_json)
        count = len(cut.records)
        rows = np.fromiter(map(self.__getitem__, cut.records), dtype=np.int64, count=count)
        size, slots, breaks, lead, shape = np.frombuffer(self.table, np.int64).reshape(-1, 5).take(rows, 0).T
        first_slot, line = _starts(slots), _starts(breaks) + self.line
        offset = _starts(size) + cut.removed[first_slot]
        event_slot, event_line = first_slot + self.columns.slot_count, line[:-1] + lead
        done = 0
        for odd in [*np.flatnonzero(shape == _NO_SHAPE).tolist(), count]:
            if odd < done:
                continue
            if odd > done:
                self.columns.add(shape[done:odd], event_slot[done:odd], event_line[done:odd])
            done = self._take_odd(text, offset, odd, int(line[odd]))
            if done == odd:
                break
        self.columns.add_slots(cut.slots[: first_slot[done]])
        self.line = int(line[done])
        return text[offset[done] :]

    def _take_odd(self, text: bytes, offset: I64, first: int, line: int) -> int:
        """Parse the record at index ``first`` with the full parser, because the fast path has no template for it.

        If the record does not parse on its own, the following records are appended until the text parses. Return
        the index of the next unread record, or ``first`` if nothing parsed.
        """
        end, last = first, len(offset) - 1
        while end < last:
            end = min(last, end + 1 + (end - first) // 8)
            piece = text[offset[first] : offset[end]]
            if end < min(last, first + 8) and piece.count(b"{") > piece.count(b"}"):
                continue  # unbalanced braces: the piece probably ends inside a record
            if (forms := self._forms(piece)) is not None:
                for form, lead in forms:
                    self.columns.add_form(form, line + lead)
                return end
        return first

    def _forms(self, text: bytes) -> list[tuple[Any, int]] | None:
        check_deadline()
        try:
            return self.syntax.records(_decoded(text), self.wrapped)
        except ReadingTimeoutError:
            raise
        except HistoryError:
            return None


def _starts(sizes: I64) -> I64:
    starts = np.zeros(len(sizes) + 1, dtype=np.int64)
    np.cumsum(sizes, out=starts[1:])
    return starts

"""Reads DBCop's histories, either from ``history.bincode`` or from the equivalent JSON.

The file holds sessions of transactions of events, in Rust's bincode encoding. Events and transactions each
have a success flag. An unsuccessful transaction was aborted, and an unsuccessful write did not happen even if
its transaction succeeded. A read of 0 saw the initial state, unless some transaction wrote 0 to that key.
Sources: dbcop's db/history.rs, PolySI's DBCopHistoryLoader.
"""

from __future__ import annotations

import json
import struct
from collections.abc import Iterator
from pathlib import Path
from typing import Any, BinaryIO, Final

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.history.formats.binary import Bytes
from outlast._internal.results.history.formats.files import open_bytes, unreadable
from outlast._internal.results.history.formats.sessions import SessionTxn, session_ops
from outlast._internal.results.history.op import Ops, Outcome

FILE: Final = "history.bincode"
_COUNT: Final = struct.Struct("<Q")
_FLAG: Final = struct.Struct("<B")
_EVENT: Final = struct.Struct("<BQQB")
_PARAMS: Final = 5
_LENGTH_MAX: Final = 1 << 24
"""The maximum number of events in a transaction, or of bytes in a string. A larger length means a corrupt file."""

_Event = tuple[int, Any, Any, int]
"""An event: whether it is a write, its variable, its value, and whether it succeeded."""


def read_dbcop(path: Path) -> Ops:
    """Return the transactions of a DBCop history. O(length).

    Args:
        path: The file, or the directory that contains it.

    Raises:
        HistoryError: The file is truncated or invalid. For a binary file, the error names the byte offset.
    """
    path = path / FILE if path.is_dir() else path
    with unreadable(str(path)), open_bytes(path) as stream:
        # A bincode file starts with a 64-bit ID. Its first byte may be a brace, but JSON has no zero bytes.
        head = stream.read(_COUNT.size)
        is_json = head.startswith(b"{") and b"\0" not in head
        stream.seek(0)
        sessions = _from_json(stream, str(path)) if is_json else _from_bincode(stream, str(path))
        return session_ops(_transactions(sessions), initial=0)


def _transactions(source: Iterator[tuple[int, list[_Event], int]]) -> Iterator[SessionTxn]:
    for session, events, success in source:
        mops = [["w" if write else "r", key, value] for write, key, value, done in events if done]
        yield SessionTxn(session, mops, Outcome.OK if success else Outcome.FAIL)
        lost = [["w", key, value] for write, key, value, done in events if write and not done]
        if lost:
            yield SessionTxn(session, lost, Outcome.FAIL)


def _from_bincode(stream: BinaryIO, file: str) -> Iterator[tuple[int, list[_Event], int]]:
    source = Bytes(stream, file)
    for _ in range(_PARAMS):
        source.numbers(_COUNT, "the parameters")
    for what in ("the description", "the start time", "the end time"):
        source.take(_length(source, what), what)
    (sessions,) = source.numbers(_COUNT, "the number of sessions")
    for session in range(sessions):
        (transactions,) = source.numbers(_COUNT, f"session {session}")
        for _ in range(transactions):
            what = f"a transaction of session {session}"
            data = source.take(_length(source, what) * _EVENT.size, what)
            events: list[_Event] = list(_EVENT.iter_unpack(data))
            (success,) = source.numbers(_FLAG, what)
            if success > 1 or any(event[0] > 1 or event[3] > 1 for event in events):
                raise source.error(f"{what} has a flag that is neither 0 nor 1")
            yield session, events, success
    if source.take_one():
        raise source.error("unexpected data after the last session")


def _length(source: Bytes, what: str) -> int:
    (count,) = source.numbers(_COUNT, what)
    if count > _LENGTH_MAX:
        raise source.error(f"{what} has an invalid length of {count}")
    return int(count)


def _from_json(stream: BinaryIO, file: str) -> Iterator[tuple[int, list[_Event], int]]:
    try:
        document = json.load(stream)
        for session, transactions in enumerate(document["data"]):
            for txn in transactions:
                events = [
                    (event["write"], event["variable"], event["value"], event["success"])
                    for event in txn["events"]
                ]
                yield session, events, txn["success"]
    except json.JSONDecodeError as error:
        raise HistoryError(f"invalid JSON: {error.msg}", file=file, line=error.lineno) from None
    except (KeyError, TypeError) as error:
        raise HistoryError(f"not a DBCop history: {type(error).__name__}: {error}", file=file) from None

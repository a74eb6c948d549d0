"""Reads Cobra's logs: a directory with one binary file per client.

Each record is a letter followed by big-endian numbers of eight bytes each:

    S id                    A transaction begins.
    W write key value       The transaction writes. The number ``write`` identifies this write uniquely.
    R txn write key value   The transaction reads. ``txn`` and ``write`` identify the write that it saw.
    C id                    The transaction commits.

A transaction that began and did not end may have committed. Two special write numbers mean that a read saw
the initial state. Cobra can be configured to add timestamps, which this reader does not support. Source:
PolySI's CobraHistoryLoader.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.history.formats.binary import Bytes
from outlast._internal.results.history.formats.files import open_bytes, unreadable
from outlast._internal.results.history.formats.sessions import SessionTxn, session_ops
from outlast._internal.results.history.op import Ops, Outcome

SUFFIX: Final = ".log"
_NOTHING_YET: Final = frozenset({0xBEBEEBEE, 0xDEADBEEF})
_ID: Final = struct.Struct(">q")
_WRITE: Final = struct.Struct(">qqq")
_READ: Final = struct.Struct(">qqqq")


def read_cobra(path: Path) -> Ops:
    """Return the transactions in a directory of logs, or in a single log. O(length).

    Raises:
        HistoryError: A log is truncated or has an invalid record. The error names the file and the byte
            offset.
    """
    with unreadable(str(path)):
        logs = sorted(path.glob(f"*{SUFFIX}")) if path.is_dir() else [path]
        if not logs:
            raise HistoryError(f"the directory contains no {SUFFIX} file", file=str(path))
        return session_ops(txn for log in logs for txn in _log(log))


def _log(path: Path) -> Iterator[SessionTxn]:
    with unreadable(str(path)), open_bytes(path) as stream:
        source = Bytes(stream, str(path))
        current: SessionTxn | None = None
        number = 0
        while kind := source.take_one():
            if kind == b"S" and current is None:
                (number,) = source.numbers(_ID, "the beginning of a transaction")
                current = SessionTxn(path.name, outcome=Outcome.INFO)
            elif kind == b"C" and current is not None:
                (ended,) = source.numbers(_ID, "a commit")
                if ended != number:
                    raise source.error(
                        f"found a commit of transaction {ended} while transaction {number} is open"
                    )
                current.outcome = Outcome.OK
                yield current
                current = None
            elif kind == b"W" and current is not None:
                write, key, _ = source.numbers(_WRITE, "a write")
                current.mops.append(["w", key, write])
            elif kind == b"R" and current is not None:
                _, write, key, _ = source.numbers(_READ, "a read")
                current.mops.append(["r", key, None if write in _NOTHING_YET else write])
            else:
                place = "outside a transaction" if current is None else f"in transaction {number}"
                raise source.error(f"unexpected record {kind!r} {place}")
        if current is not None:
            yield current

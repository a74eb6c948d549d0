"""Reads commits, and the tables that they wrote, from PostgreSQL's WAL.

pg_waldump's text differs between versions, so this decodes the few headers that are needed.

Sources: PostgreSQL's xlog_internal.h, xlogrecord.h, heapam_xlog.h, xact.h and message.h.
"""

from __future__ import annotations

import struct
from collections import defaultdict
from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

PAGE_BYTES: Final = 8192

Relation = tuple[int, int]
"""The OID of a database (0 for shared catalogs), and a file number in it."""
Change = tuple[str, Relation]
"""A change to a relation's rows: the operation ("insert", "update" or "delete") and the relation."""
MESSAGES: Final = -1
"""The file number of an imaginary table. A transactional logical decoding message counts as an insert into it."""

_PAGE: Final = struct.Struct("=HHIQI")
_RECORD: Final = struct.Struct("=II8xBB6x")
_U32: Final = struct.Struct("=I")
_RELATION: Final = struct.Struct("=4xII")
_MESSAGE_HEADER: Final = struct.Struct("=I?19x")
_OWN_PREFIX: Final = b"outlast\0"
_PREPARE_HEADER: Final = struct.Struct("=16xq4xI")
_CONTINUES, _LONG_HEADER = 1, 2
_MAGIC_15, _MAGIC_18 = 0xD110, 0xD117
_XACT, _HEAP2, _HEAP, _LOGICAL_MESSAGE = 1, 9, 10, 21
_ROW_CHANGES: Final = {
    (_HEAP, 0x00): "insert",
    (_HEAP, 0x10): "delete",
    (_HEAP, 0x20): "update",
    (_HEAP, 0x40): "update",
    (_HEAP2, 0x50): "insert",
}
"""Maps the WAL record types INSERT, DELETE, UPDATE, HOT_UPDATE and MULTI_INSERT to operations.

Row locks and vacuum are omitted, because they change no data.
"""
_COMMIT, _PREPARE, _COMMIT_PREPARED, _ABORT_PREPARED = 0x00, 0x10, 0x30, 0x40
_HEADER_BYTES: Final = {252: 5, 253: 3, 254: 5, 255: 2}
"""The size of each special header in a WAL record, by block ID.

The IDs stand for the top-level transaction, the replication origin, and the long and short forms of the main data
length.
"""
_EPOCH_2000_US: Final = 946_684_800_000_000


class Commit(NamedTuple):
    """The record of a COMMIT, a PREPARE TRANSACTION or a COMMIT PREPARED.

    Attributes:
        lsn: The position at which the record ends.
        clock_ns: The record's timestamp, by the server's wall clock.
        xids: The ID of the transaction, followed by the IDs of its subtransactions.
        prepare: The PREPARE TRANSACTION that a COMMIT PREPARED completes.
        rows: How often it made each change. A batch of COPY counts once.
    """

    lsn: int
    clock_ns: int
    xids: tuple[int, ...]
    changes: frozenset[Change]
    prepare: Commit | None = None
    rows: tuple[tuple[Change, int], ...] = ()

    @property
    def relations(self) -> frozenset[Relation]:
        """The relations that the transaction changed."""
        return frozenset(relation for _, relation in self.changes)


def is_page(page: bytes, lsn: int) -> bool:
    """Return whether ``page`` starts with the header of the WAL page at ``lsn``.

    The check is needed because a recycled WAL file still holds pages from an earlier position.
    """
    return len(page) >= _PAGE.size and _PAGE.unpack_from(page)[3] == lsn


class Decoder:
    """Decodes one server's WAL, and remembers what open transactions wrote.

    Args:
        read: A function that returns the WAL page at an LSN. It may return less than a full page.
        prepared: Each PREPARE TRANSACTION by its transaction ID. Decoders can share this dictionary,
            because a transaction that is prepared on one primary may be committed on the next.
    """

    def __init__(self, read: Callable[[int], bytes], prepared: dict[int, Commit] | None = None) -> None:
        self._read = read
        self._magic = 0
        self._written: defaultdict[int, defaultdict[Change, int]] = defaultdict(lambda: defaultdict(int))
        self._prepared = {} if prepared is None else prepared
        self.in_doubt: dict[int, Commit] = {}
        """The transactions that this WAL prepares, but neither commits nor rolls back."""
        self.lsn = 0
        """Where the last record that was read ends."""

    def records(self, start: int, end: int) -> Iterator[bytes]:
        """Yield the complete records that end after ``start`` and no later than ``end``.

        ``start`` does not have to be on a record boundary.
        """
        partial: bytes | None = None
        for base in range(start - start % PAGE_BYTES, end, PAGE_BYTES):
            page = self._read(base)[: end - base]
            if not is_page(page, base):  # skip the unused rest of a file after pg_switch_wal()
                partial = None
                continue
            self._magic, flags, _, _, remaining = _PAGE.unpack_from(page)
            at = 40 if flags & _LONG_HEADER else 24
            if not flags & _CONTINUES:
                partial, remaining = None, 0
            elif partial is not None:
                partial += page[at : at + remaining]
            at += remaining + 7 & ~7
            if partial is not None and at <= len(page):
                self.lsn = base + at
                yield partial
                partial = None
            while at + _U32.size <= len(page) and (size := _U32.unpack_from(page, at)[0]) >= _RECORD.size:
                record = page[at : at + size]
                at += size + 7 & ~7
                if len(record) < size:
                    partial = record
                elif base + at > start:
                    self.lsn = base + at
                    yield record

    def commits(self, start: int, end: int) -> Iterator[Commit]:
        """Yield each COMMIT and COMMIT PREPARED between two positions."""
        for record in self.records(start, end):
            _, xid, info, manager = _RECORD.unpack_from(record)
            operation = info & 0x70
            if kind := _ROW_CHANGES.get((manager, operation)):
                self._written[xid][kind, self._first_relation(record)] += 1
            elif manager == _LOGICAL_MESSAGE:
                at = _main_data(record)
                database, is_transactional = _MESSAGE_HEADER.unpack_from(record, at)
                if is_transactional and not record.startswith(_OWN_PREFIX, at + _MESSAGE_HEADER.size):
                    self._written[xid]["insert", (database, MESSAGES)] += 1
            elif manager != _XACT:
                continue
            elif operation == _COMMIT:
                yield self._commit(record, xid, has_details=bool(info & 0x80))
            elif operation == _PREPARE:
                self._prepared[xid] = self.in_doubt[xid] = self._prepare(record, xid)
            elif operation in (_COMMIT_PREPARED, _ABORT_PREPARED):
                commit = self._commit(record, xid, has_details=True)
                self.in_doubt.pop(commit.xids[0], None)
                if prepare := self._prepared.get(commit.xids[0]):
                    commit = commit._replace(changes=prepare.changes, prepare=prepare, rows=prepare.rows)
                if operation == _COMMIT_PREPARED:
                    yield commit

    def _first_relation(self, record: bytes) -> Relation:
        at = _RECORD.size + 4
        if record[_RECORD.size + 1] & 0x10:
            # The block has a page image. Its header is longer if the image is compressed and has a hole.
            image = record[at + 4]
            is_compressed = image & (0x1C if self._magic >= _MAGIC_15 else 0x02)
            at += 7 if image & 1 and is_compressed else 5
        return _RELATION.unpack_from(record, at)

    def _commit(self, record: bytes, xid: int, *, has_details: bool) -> Commit:
        at = _main_data(record)
        (clock_us,) = struct.unpack_from("=q", record, at)
        details = _U32.unpack_from(record, at + 8)[0] if has_details else 0
        at += 20 if details & 0x01 else 12
        children = ()
        if details & 0x02:
            children = struct.unpack_from(f"={_U32.unpack_from(record, at)[0]}I", record, at + 4)
        if details & 0x10:
            # This is a prepared transaction. Its ID comes after the subtransactions, files, statistics and
            # invalidations.
            for flag, size in (
                (0x02, 4),
                (0x04, 12),
                (0x100, 16 if self._magic >= _MAGIC_18 else 12),
                (0x08, 16),
            ):
                if details & flag:
                    at += 4 + size * _U32.unpack_from(record, at)[0]
            (xid,) = _U32.unpack_from(record, at)
        return self._finish((xid, *children), clock_us)

    def _prepare(self, record: bytes, xid: int) -> Commit:
        at = _main_data(record)
        clock_us, count = _PREPARE_HEADER.unpack_from(record, at)
        at += 72 if self._magic >= _MAGIC_15 else 64
        (name_bytes,) = struct.unpack_from("=H", record, at - 18)
        children = struct.unpack_from(f"={count}I", record, at + (name_bytes + 7 & ~7))
        return self._finish((xid, *children), clock_us)

    def _finish(self, xids: tuple[int, ...], clock_us: int) -> Commit:
        rows = tuple(
            counted for xid in xids if xid in self._written for counted in self._written.pop(xid).items()
        )
        changes = frozenset(change for change, _ in rows)
        return Commit(self.lsn, (clock_us + _EPOCH_2000_US) * 1000, xids, changes, None, rows)


def _main_data(record: bytes) -> int:
    """Return where the main data begins in a record that refers to no page."""
    at, header = _RECORD.size, 0
    while header < 254:
        header = record[at]
        at += _HEADER_BYTES[header]
    return at

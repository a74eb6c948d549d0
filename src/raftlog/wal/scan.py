"""Reading one segment back: what is sound, what is a torn tail, and what is damage that must not be papered over.

    HEADER  then batches:  BATCH number │ a part for each shard that had something to write
    part:                  SHARD number, unless it is 0 │ ENTRY … │ STATE term, vote, commit

A batch is what one sync made durable. Each part counts whole or not at all: its STATE ends it. (Were its entries
kept without its commit index, a node could come back with two membership changes that it does not know to be
committed, and two majorities need not overlap then. The simulator found that.) A BATCH record is written only
after the batch before was synced, and nothing is acknowledged before its own sync. Hence:

    an unsound record and no later BATCH behind it    the last batch is torn, was never acknowledged, and is cut
    an unsound record and a later BATCH behind it     that part was synced once: damage, refused
"""

from __future__ import annotations

import struct
from dataclasses import astuple, dataclass
from typing import Final, NamedTuple
from uuid import UUID

from raftlog.core.types import Entry, HardState
from raftlog.errors import CorruptError, newer_format
from raftlog.records import HEAD, RecordKind, decode_entry, encode, read

FORMAT: Final = 1
_HEADER: Final = struct.Struct(">4sH16sQQ")
_LOG_HEAD: Final = struct.Struct(">QQQQQ")
_SHARD: Final = struct.Struct(">H")
_MAGIC: Final = b"RLOG"
_BATCH: Final = struct.Struct(">8sQ")
_BATCH_MAGIC: Final = b"\xb5batch\x0a\x7f"
_STATE: Final = struct.Struct(">QQQ")


class LogHead(NamedTuple):
    """Where a shard stood when a segment was begun.

    reset: index and term of a received snapshot that stands for its entries in all earlier segments, (0, 0) for none.
    """

    hard: HardState
    reset: tuple[int, int] = (0, 0)


@dataclass(frozen=True, slots=True)
class Header:
    """How a segment begins. sequence: its place among segments, from 1. heads: by shard."""

    store: UUID
    node: int
    sequence: int
    heads: tuple[LogHead, ...]

    def encode(self) -> bytes:
        """Return the header's record."""
        body = _HEADER.pack(_MAGIC, FORMAT, self.store.bytes, self.node, self.sequence)
        heads = (_LOG_HEAD.pack(*astuple(hard), *reset) for hard, reset in self.heads)
        return encode(RecordKind.HEADER, body + b"".join(heads))

    @classmethod
    def decode(cls, body: bytes, name: str = "the segment") -> Header:
        """Return the header in a record's body. Raises VersionError for a newer format, CorruptError for damage."""
        # Only the magic and the version keep their places in every format.
        if body[:4] == _MAGIC and (version := int.from_bytes(body[4:6])) > FORMAT:
            raise newer_format(name, version, FORMAT)
        rest = body[_HEADER.size :]
        if not rest or len(rest) % _LOG_HEAD.size or body[:4] != _MAGIC:
            raise CorruptError("not a raftlog segment")
        _, version, store, node, sequence = _HEADER.unpack_from(body)
        if version != FORMAT:
            raise CorruptError(f"written in format {version}; this version reads format {FORMAT}")
        heads = (LogHead(HardState(*head[:3]), (head[3], head[4])) for head in _LOG_HEAD.iter_unpack(rest))
        return cls(UUID(bytes=store), node, sequence, tuple(heads))


def encode_shard(number: int) -> bytes:
    """Return what begins a shard's part of a batch."""
    return encode(RecordKind.SHARD, _SHARD.pack(number)) if number else b""


def encode_batch(number: int) -> bytes:
    """Return the record that begins batch `number`."""
    return encode(RecordKind.BATCH, _BATCH.pack(_BATCH_MAGIC, number))


def encode_state(hard: HardState) -> bytes:
    """Return a hard state's record."""
    return encode(RecordKind.STATE, _STATE.pack(hard.term, hard.vote, hard.commit))


@dataclass(slots=True)
class Segment:
    """What a scan found. entries, hard: by shard; each entry with the offset of its record.

    end: where sound records end. torn: bytes cut off.
    """

    header: Header
    entries: list[list[tuple[int, Entry]]]
    hard: list[HardState]
    last_batch: int = 0
    end: int = 0
    torn: int = 0


def scan(data: bytes, name: str, *, last: bool) -> Segment | None:
    """Read a segment; return None when it is the last one and was torn before its header was synced.

    name: for messages. last: whether a torn tail is possible, that is, whether it is the newest segment.
    Raises CorruptError with the place of the damage. O(bytes).
    """
    first = read(data, 0)
    if first is None or first[0] != RecordKind.HEADER:
        if last and not data.strip(b"\0"):
            return None  # an earlier version gave a segment its name before its header
        raise CorruptError(f"{name}: its header is damaged", hint=_HINT)
    _, body, at = first
    header = Header.decode(data[body:at], name)
    segment = Segment(header, [[] for _ in header.heads], [head.hard for head in header.heads], end=at)
    shard = 0
    part: list[tuple[int, Entry]] = []
    while (record := read(data, at)) is not None:
        kind, body, end = record
        if kind == RecordKind.ENTRY:
            part.append((at, decode_entry(data, at, body, end)))
        elif kind == RecordKind.BATCH:
            segment.last_batch = _BATCH.unpack_from(data, body)[1]
        elif kind == RecordKind.SHARD:
            (shard,) = _SHARD.unpack_from(data, body)
        elif kind == RecordKind.STATE:
            segment.hard[shard] = HardState(*_STATE.unpack_from(data, body))
            segment.entries[shard] += part
            segment.end, shard, part = end, 0, []
        at = end
    if at == segment.end and not any(data[at:]):
        return segment
    later = _later_batch(data, at, segment.last_batch)
    if later is not None or not last:
        reason = f"but batch {later} after it is intact" if later else "but a later segment exists"
        raise CorruptError(f"{name}: damaged at byte {at}, {reason}", hint=_HINT)
    segment.torn = len(data) - segment.end
    return segment


_HINT = (
    "this node may have lost acknowledged messages; keep a copy of its data directory and replace the node: empty "
    "the directory, start it with join = true, then run raftlog replace-node"
)


def _later_batch(data: bytes, at: int, after: int) -> int | None:
    """Return the number of a whole BATCH record behind `at` that is later than `after`, or None."""
    magic_at = data.find(_BATCH_MAGIC, at)
    while magic_at >= 0:
        start = magic_at - HEAD.size
        record = read(data, start) if start >= at else None
        if record is not None and record[0] == RecordKind.BATCH:
            number: int = _BATCH.unpack_from(data, record[1])[1]
            if number > after:
                return number
        magic_at = data.find(_BATCH_MAGIC, magic_at + 1)
    return None

"""Encodes and decodes Kafka's consumer group requests. Like ``wire.py``, this module does no I/O.

Each kind of request is sent in one fixed protocol version, which all brokers since Kafka 2.3 support (KIP-896).

Source: https://kafka.apache.org/protocol.html
"""

from __future__ import annotations

import struct
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from outlast._internal.systems.kafka.wire import Reader, text

FIND_COORDINATOR: Final = (10, 1)
JOIN_GROUP: Final = (11, 5)
HEARTBEAT: Final = (12, 3)
LEAVE_GROUP: Final = (13, 1)
SYNC_GROUP: Final = (14, 3)
OFFSET_COMMIT: Final = (8, 7)
OFFSET_FETCH: Final = (9, 5)

MEMBER_ID_REQUIRED: Final = 79
_NULL: Final = b"\xff\xff"
_NO_DATA: Final = b"\xff\xff\xff\xff"
_PROTOCOL: Final = "range"


class Membership(NamedTuple):
    """A member's identity in one generation of a group."""

    group: str
    generation: int
    member: str

    def encoded(self) -> bytes:
        """Encode the membership as a request prefix, with a null group instance id."""
        return text(self.group) + struct.pack(">i", self.generation) + text(self.member) + _NULL


class Joined(NamedTuple):
    """A JoinGroup response.

    Attributes:
        members: All member ids if this member leads the group and assigns the partitions. Otherwise it is
            empty.
    """

    error: int
    generation: int
    member: str
    members: tuple[str, ...]


def _blob(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


def coordinator_body(name: str, *, transactional: bool) -> bytes:
    """Encode a FindCoordinator request for a group or a transactional id."""
    return text(name) + bytes([transactional])


def read_coordinator(data: bytes) -> tuple[int, tuple[str, int]]:
    """Decode a FindCoordinator response as (error, address)."""
    reader = Reader(data)
    reader.i32()
    error = reader.i16()
    reader.text()
    reader.i32()
    return error, (reader.text(), reader.i32())


def join_body(group: str, member: str, topic: str, session_ms: int) -> bytes:
    """Encode a JoinGroup request that subscribes to one topic. ``member`` is "" until the member has an id."""
    subscription = struct.pack(">hi", 0, 1) + text(topic) + _NO_DATA
    return (
        text(group)
        + struct.pack(">ii", session_ms, session_ms)
        + text(member)
        + _NULL
        + text("consumer")
        + struct.pack(">i", 1)
        + text(_PROTOCOL)
        + _blob(subscription)
    )


def read_joined(data: bytes) -> Joined:
    """Decode a JoinGroup response."""
    reader = Reader(data)
    reader.i32()
    error, generation = reader.i16(), reader.i32()
    reader.text()
    reader.text()
    member = reader.text()
    members = []
    for _ in range(reader.count()):
        members.append(reader.text())
        reader.text()
        reader.blob()
    return Joined(error, generation, member, tuple(members))


def sync_body(own: Membership, topic: str, assigned: Mapping[str, Sequence[int]]) -> bytes:
    """Encode a SyncGroup request. Only the group's leader passes assignments in ``assigned``."""
    parts = [own.encoded(), struct.pack(">i", len(assigned))]
    for member, partitions in assigned.items():
        listed = struct.pack(f">i{len(partitions)}i", len(partitions), *partitions)
        parts.append(text(member) + _blob(struct.pack(">hi", 0, 1) + text(topic) + listed + _NO_DATA))
    return b"".join(parts)


def read_synced(data: bytes) -> tuple[int, list[int]]:
    """Decode a SyncGroup response as (error, assigned partitions)."""
    reader = Reader(data)
    reader.i32()
    error, assignment = reader.i16(), reader.blob()
    partitions: list[int] = []
    if not error and assignment:
        reader = Reader(assignment)
        reader.i16()
        for _ in range(reader.count()):
            reader.text()
            partitions += [reader.i32() for _ in range(reader.count())]
    return error, partitions


def leave_body(own: Membership) -> bytes:
    """Encode a LeaveGroup request."""
    return text(own.group) + text(own.member)


def read_alive(data: bytes) -> int:
    """Return the error code of a LeaveGroup or Heartbeat response.

    There is no function to encode a Heartbeat request, because its body is just ``Membership.encoded()``.
    """
    reader = Reader(data)
    reader.i32()
    return reader.i16()


def commit_body(own: Membership, topic: str, partition: int, offset: int) -> bytes:
    """Encode an OffsetCommit request for one partition."""
    entry = struct.pack(">iiqi", 1, partition, offset, -1) + _NULL
    return own.encoded() + struct.pack(">i", 1) + text(topic) + entry


def read_committed(data: bytes) -> int:
    """Return the error code of an OffsetCommit response."""
    reader = Reader(data)
    reader.i32()
    reader.count()
    reader.text()
    reader.count()
    reader.i32()
    return reader.i16()


def offsets_body(group: str, topic: str, partitions: Sequence[int]) -> bytes:
    """Encode an OffsetFetch request."""
    listed = struct.pack(f">i{len(partitions)}i", len(partitions), *partitions)
    return text(group) + struct.pack(">i", 1) + text(topic) + listed


def read_offsets(data: bytes) -> tuple[int, dict[int, int]]:
    """Decode an OffsetFetch response as (error, offset by partition). The offset is -1 if none was committed."""
    reader = Reader(data)
    reader.i32()
    offsets: dict[int, int] = {}
    errors = 0
    for _ in range(reader.count()):
        reader.text()
        for _ in range(reader.count()):
            partition, offset = reader.i32(), reader.i64()
            reader.i32()
            reader.text()
            partition_error = reader.i16()
            errors = errors or partition_error
            offsets[partition] = offset
    return reader.i16() or errors, offsets

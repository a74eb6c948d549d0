"""Kafka's requests of consumer groups, each in one version that brokers have spoken since 2.3 and still do (KIP-896).

Pure: bytes in, values out, as in ``kafka_wire.py``. https://kafka.apache.org/protocol.html
"""

from __future__ import annotations

import struct
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from outlast.plugins.kafka.wire import Reader, text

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
    """Who one is in which generation of a group."""

    group: str
    generation: int
    member: str

    def encoded(self) -> bytes:
        """Return it as requests have it, for a member without a static name."""
        return text(self.group) + struct.pack(">i", self.generation) + text(self.member) + _NULL


class Joined(NamedTuple):
    """The answer to a JoinGroup. members: all ids, for the one that assigns partitions; nothing for the others."""

    error: int
    generation: int
    member: str
    members: tuple[str, ...]


def _blob(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


def coordinator_body(name: str, *, transactional: bool) -> bytes:
    """Ask who coordinates a group, or a transactional id."""
    return text(name) + bytes([transactional])


def read_coordinator(data: bytes) -> tuple[int, tuple[str, int]]:
    """Return (error, address) of the answer to coordinator_body."""
    reader = Reader(data)
    reader.i32()
    error = reader.i16()
    reader.text()
    reader.i32()
    return error, (reader.text(), reader.i32())


def join_body(group: str, member: str, topic: str, session_ms: int) -> bytes:
    """Ask to be a member that reads one topic; member is "" at first."""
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
    """Read the answer to join_body."""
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
    """Ask for one's partitions; the member that assigns says everyone's."""
    parts = [own.encoded(), struct.pack(">i", len(assigned))]
    for member, partitions in assigned.items():
        listed = struct.pack(f">i{len(partitions)}i", len(partitions), *partitions)
        parts.append(text(member) + _blob(struct.pack(">hi", 0, 1) + text(topic) + listed + _NO_DATA))
    return b"".join(parts)


def read_synced(data: bytes) -> tuple[int, list[int]]:
    """Return (error, partitions) of the answer to sync_body."""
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
    """Ask to be a member no longer."""
    return text(own.group) + text(own.member)


def read_alive(data: bytes) -> int:
    """Return the error of the answer to leave_body, or to a heartbeat, whose body is the membership."""
    reader = Reader(data)
    reader.i32()
    return reader.i16()


def commit_body(own: Membership, topic: str, partition: int, offset: int) -> bytes:
    """Ask that the group goes on at an offset of a partition."""
    entry = struct.pack(">iiqi", 1, partition, offset, -1) + _NULL
    return own.encoded() + struct.pack(">i", 1) + text(topic) + entry


def read_committed(data: bytes) -> int:
    """Return the error of the answer to commit_body."""
    reader = Reader(data)
    reader.i32()
    reader.count()
    reader.text()
    reader.count()
    reader.i32()
    return reader.i16()


def offsets_body(group: str, topic: str, partitions: Sequence[int]) -> bytes:
    """Ask where a group goes on."""
    listed = struct.pack(f">i{len(partitions)}i", len(partitions), *partitions)
    return text(group) + struct.pack(">i", 1) + text(topic) + listed


def read_offsets(data: bytes) -> tuple[int, dict[int, int]]:
    """Return (error, offset by partition) of the answer to offsets_body; −1 where nothing was committed."""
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
            errors = errors or reader.i16()
            offsets[partition] = offset
    return reader.i16() or errors, offsets

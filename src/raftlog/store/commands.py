"""What a log entry asks of the state machine, and what it answers. The first byte says which command it is."""

from __future__ import annotations

import json
import struct
from collections.abc import Iterable, Mapping
from enum import IntEnum
from typing import Any, Final, NamedTuple

NAME_MAX: Final = 249
"""Longest topic name, as in Kafka."""


class CommandCode(IntEnum):
    """The commands. 0 and the empty entry do nothing. Before you add or change one, read versions.py."""

    NOTHING = 0
    APPEND = 1
    CREATE_TOPIC = 2
    KV_SET = 3
    KV_CAS = 4
    GROUP = 5
    GROW_TOPIC = 6
    DELETE_TOPIC = 7
    CONFIGURE_TOPIC = 8
    DELETE_RECORDS = 9
    EXPIRE_RECORDS = 10
    COMPACT = 11
    TRANSACTION = 12
    TRANSACTIONAL_APPEND = 13
    CREATE_SHARDED_TOPIC = 14
    FOLLOW_CATALOG = 15
    RAISE_VERSION = 16
    APPEND_MANY = 17
    UNLESS_FIRST = 18


class CompactionStep(IntEnum):
    """The steps of a pass (node/compactor.py)."""

    SEAL = 1
    STAGE = 2
    SWAP = 3
    COMPACTED = 4


class Outcome(NamedTuple):
    """How a command ended. error: "" or one word of what went wrong. value: an offset, an id, or 1 for done."""

    error: str = ""
    value: int = 0


class Listing(NamedTuple):
    """What the catalog says of a topic. folder: tells it from an earlier topic of the same name."""

    folder: str
    partitions: int
    settings: dict[str, int]


_APPEND: Final = struct.Struct(">BHi")
_APPEND_CODE: Final = int(CommandCode.APPEND)
_TOPIC: Final = struct.Struct(">BHi")
_KV: Final = struct.Struct(">BHi")


def append(topic: bytes, partition: int, batch: bytes) -> bytes:
    """Append a record batch to a partition."""
    return _APPEND.pack(_APPEND_CODE, len(topic), partition) + topic + batch


def append_many(topic: bytes, partition: int, batches: Iterable[bytes | bytearray]) -> bytes:
    """Append batches that name no producer, as if one by one. The outcome is that of the first."""
    return b"".join((_APPEND.pack(CommandCode.APPEND_MANY, len(topic), partition), topic, *batches))


def unless_first(topic: bytes, partition: int, command: bytes) -> bytes:
    """Refuse a command that appends a batch as out of order if the partition never had one. See read_append()."""
    return _APPEND.pack(CommandCode.UNLESS_FIRST, len(topic), partition) + topic + command


def read_append(data: bytes) -> tuple[bytes, int, memoryview]:
    """Return topic, partition and batches of either command, the batches without copying them."""
    _, length, partition = _APPEND.unpack_from(data)
    at = _APPEND.size + length
    return data[_APPEND.size : at], partition, memoryview(data)[at:]


def _about_topic(code: CommandCode, topic: bytes, number: int = 0, argument: object = None) -> bytes:
    return (
        _TOPIC.pack(code, len(topic), number)
        + topic
        + (b"" if argument is None else json.dumps(argument).encode())
    )


def create_topic(topic: bytes, partitions: int, settings: Mapping[str, int | None] | None = None) -> bytes:
    """Make a topic; nothing happens when it is there. settings: see store/topic.py."""
    return _about_topic(CommandCode.CREATE_TOPIC, topic, partitions, settings or None)


def create_sharded_topic(
    topic: bytes, partitions: int, settings: Mapping[str, int | None], settled: int
) -> bytes:
    """Make a topic, unless one was deleted after `settled`, a version of the catalog that all shards have."""
    return _about_topic(CommandCode.CREATE_SHARDED_TOPIC, topic, partitions, [settings, settled])


def follow_catalog(since: int, version: int, changes: Mapping[str, Listing | None]) -> bytes:
    """Take a shard from one version of the catalog to a later one. changes: by topic; None deletes it."""
    return _about_topic(CommandCode.FOLLOW_CATALOG, b"", 0, [since, version, changes])


def grow_topic(topic: bytes, partitions: int) -> bytes:
    """Give a topic more partitions, so many in all."""
    return _about_topic(CommandCode.GROW_TOPIC, topic, partitions)


def delete_topic(topic: bytes) -> bytes:
    """Delete a topic, with the offsets that groups have committed for it."""
    return _about_topic(CommandCode.DELETE_TOPIC, topic)


def configure_topic(topic: bytes, changes: Mapping[str, int | None]) -> bytes:
    """Change settings of a topic; None goes back to the default."""
    return _about_topic(CommandCode.CONFIGURE_TOPIC, topic, 0, changes)


def delete_records(topic: bytes, partition: int, offset: int) -> bytes:
    """Delete the records before an offset, all for -1. The outcome is the first offset that is kept."""
    return _about_topic(CommandCode.DELETE_RECORDS, topic, partition, offset)


def expire_records(now_ms: int) -> bytes:
    """Delete from all topics what their retention no longer covers at this time of the leader's clock."""
    return _about_topic(CommandCode.EXPIRE_RECORDS, b"", 0, now_ms)


def made_unique(command: bytes, number: int) -> bytes:
    """Return one of the commands above with the same effect, but with bytes that only this number gives it.

    The number follows the JSON argument in binary, as spaces and tabs, which every version skips.
    """
    _, length, _ = _TOPIC.unpack_from(command)
    argument = b"" if len(command) > _TOPIC.size + length else b"null"
    return command + argument + f"{number:b}".replace("0", " ").replace("1", "\t").encode()


def read_topic(data: bytes) -> tuple[bytes, int, Any]:
    """Return topic, number and further argument of one of the commands above. Raises ValueError."""
    _, length, number = _TOPIC.unpack_from(data)
    end = _TOPIC.size + length
    return data[_TOPIC.size : end], number, json.loads(data[end:] or b"null")


def compact(
    topic: bytes, partition: int, folder: str, step: CompactionStep, argument: object, batches: bytes
) -> bytes:
    """Take a step of compaction. folder: the topic's, which tells it from a later topic of the same name."""
    return _about_topic(CommandCode.COMPACT, topic, partition, [folder, step, argument]) + b"\n" + batches


def read_compact(data: bytes) -> tuple[bytes, int, str, CompactionStep, Any, bytes]:
    """Return what compact() was given. Raises ValueError."""
    end = data.index(b"\n", _TOPIC.size)
    topic, partition, (folder, step, argument) = read_topic(data[:end])
    return topic, partition, folder, CompactionStep(step), argument, data[end + 1 :]


def raise_version(version: int) -> bytes:
    """Tell all members that each understands a version. It changes no state, so earlier versions may skip it."""
    return bytes((CommandCode.RAISE_VERSION,)) + version.to_bytes(2)


def kv_set(key: bytes, value: bytes) -> bytes:
    """Write a register."""
    return _KV.pack(CommandCode.KV_SET, len(key), len(value)) + key + value


def kv_cas(key: bytes, expected: bytes | None, value: bytes) -> bytes:
    """Write a register if it holds `expected` (None: if there is none)."""
    length = -1 if expected is None else len(expected)
    return _KV.pack(CommandCode.KV_CAS, len(key), length) + key + (expected or b"") + value


def read_kv(data: bytes) -> tuple[bytes, bytes | None, bytes]:
    """Return key, expected value (None for a plain write or an absent one) and new value."""
    code, key_length, length = _KV.unpack_from(data)
    at = _KV.size + key_length
    key = data[_KV.size : at]
    if code == CommandCode.KV_SET:
        return key, None, data[at:]
    if length < 0:
        return key, None, data[at:]
    return key, data[at : at + length], data[at + length :]

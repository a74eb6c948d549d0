"""The fast path of Produce: requests of one batch each, which is what librdkafka sends.

Pipelined requests that differ in nothing but their correlation id and their batch make a run. A run is admitted once,
replicated as one entry and answered at once, so that each further request costs little more than its checksum. Its
batches succeed or fail together; those of an idempotent producer need not, so each of them is a run of its own.
"""

from __future__ import annotations

import struct
from functools import lru_cache
from typing import Final

from raftlog.kafka.errors import code
from raftlog.kafka.produce_fetch import PRODUCE_VERSION_MIN, PartitionData, Produced, write_produce
from raftlog.store import commands
from raftlog.store.commands import Outcome
from raftlog.store.produced_batches import ordinary

RUN_BYTES_MAX: Final = 256 << 10
_REQUEST: Final = struct.Struct(">i4s4s")
"""Its length, its API key and version, and its correlation id."""
_BODY: Final = struct.Struct(">hhiih")
_PARTITION: Final = struct.Struct(">iii")
_OFFSET_IN_RESPONSE: Final = 16
"""Plus the length of the topic's name."""


def read_run(version: int, request: bytes, at: int) -> ProduceRun | None:
    """Return the run that a Produce with a single batch begins; None for any other. at: where its body starts."""
    end = len(request)
    if end < at + _BODY.size or version < PRODUCE_VERSION_MIN:
        return None
    transactional, acks, timeout_ms, topics, length = _BODY.unpack_from(request, at)
    name = at + _BODY.size
    at = name + length
    if transactional != -1 or not acks or topics != 1 or length < 0 or end < at + _PARTITION.size:
        return None
    count, partition, size = _PARTITION.unpack_from(request, at)
    start = at + _PARTITION.size
    if count != 1 or start + size != end:
        return None
    return ProduceRun(
        version, request, acks, timeout_ms, PartitionData(request[name:at], partition, request[start:])
    )


class ProduceRun:
    """One or more requests for one partition. first: the batch of the first, whose bytes are request."""

    __slots__ = ("_batches", "_request", "acks", "first", "requests", "timeout_ms", "version")

    def __init__(
        self, version: int, request: bytes, acks: int, timeout_ms: int, first: PartitionData
    ) -> None:
        self.version, self._request = version, request
        self.acks, self.timeout_ms, self.first = acks, timeout_ms, first
        self.requests = [(request[4:8], 0)]
        """The correlation id of each, and its first offset counted from the run's."""
        self._batches: list[bytes | bytearray] = [first.records]

    def extend(self, stream: bytearray, records: int, requests_max: int, bytes_max: int) -> tuple[int, int]:
        """Take the requests that continue this run out of the front of a stream; return the run's records and bytes.

        The first must have been admitted, and have no producer ID. The run ends before a batch that is not ordinary, so
        that its request is answered like any other. records: of the first. requests_max, bytes_max: of the whole run.
        """
        request, size = self._request, len(self.first.records)
        api, alike = request[:4], request[8 : -size - 4]
        ahead = _REQUEST.size + len(alike) + 4
        room = min(bytes_max, RUN_BYTES_MAX)
        at, taken = 0, size
        while len(self.requests) < requests_max and len(stream) - at >= ahead:
            length, its_api, correlation = _REQUEST.unpack_from(stream, at)
            start, end = at + ahead, at + 4 + length
            size = end - start
            if its_api != api or not 0 < size <= room - taken or end > len(stream):
                break
            if not stream.startswith(alike + size.to_bytes(4), at + _REQUEST.size):
                break
            batch = stream[start:end]
            if (head := ordinary(batch, self.version)) is None or head[1] >= 0:
                break
            self._batches.append(batch)
            self.requests.append((correlation, records))
            at, records, taken = end, records + head[0], taken + size
        del stream[:at]
        return records, taken

    def command(self) -> bytes:
        """Return what is proposed for it."""
        if len(self._batches) == 1:
            return commands.append(*self.first)
        return commands.append_many(self.first.topic, self.first.partition, self._batches)

    def responses(self, outcome: Outcome, start: int) -> bytes:
        """Return the responses to all its requests, each with its length before it. start: the partition's."""
        error = code(outcome.error)
        length, before, after = _response(self.version, self.first.topic, self.first.partition, error, start)
        parts: list[bytes] = []
        for correlation, offset in self.requests:
            own = -1 if error else outcome.value + offset
            parts += (length, correlation, before, own.to_bytes(8, signed=True), after)
        return b"".join(parts)


@lru_cache(maxsize=1024)
def _response(
    version: int, topic: bytes, partition: int, error: int, start: int
) -> tuple[bytes, bytes, bytes]:
    """Return a response's length, what lies between its correlation id and its offset, and what follows."""
    body = write_produce(version, [Produced(PartitionData(topic, partition, b""), error, -1, start)])
    at = _OFFSET_IN_RESPONSE + len(topic)
    return (4 + len(body)).to_bytes(4), body[:at], body[at + 8 :]

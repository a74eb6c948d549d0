"""The fast path for Produce requests that contain a single batch, which is what librdkafka sends.

A *run* is a series of pipelined requests that differ only in their correlation id and their batch. The whole run
passes the broker's checks once, is replicated as one log entry and is answered in one step. Each additional request
therefore costs little more than verifying its checksum.

The batches of a run succeed or fail together. An idempotent producer's batches are deduplicated
individually, so each of them is a separate run.
"""

from __future__ import annotations

import struct
from functools import lru_cache
from typing import Final

from raftlog._compat.produce_run import ReleasedProduceRun
from raftlog.kafka.errors import code
from raftlog.kafka.produce_fetch import PRODUCE_VERSION_MIN, PartitionData, Produced, encode_produce
from raftlog.store import commands
from raftlog.store.commands import Outcome
from raftlog.store.produced_batches import ordinary

RUN_BYTES_MAX: Final = 256 << 10
_REQUEST: Final = struct.Struct(">i4s4s")
"""The start of a request: its length, its API key and version, and its correlation id."""
_BODY: Final = struct.Struct(">hhiih")
_PARTITION: Final = struct.Struct(">iii")
_OFFSET_IN_RESPONSE: Final = 16
"""The position of the base offset in a response body, not counting the length of the topic's name."""


def read_run(version: int, request: bytes, at: int) -> ProduceRun | None:
    """Return a ``ProduceRun`` that holds this Produce request, or None if the request cannot use the fast path.

    The fast path requires a supported version, a single batch, no transactional id, and acks other than 0.

    Args:
        at: The position at which the request's body starts.
    """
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


class ProduceRun(ReleasedProduceRun):
    """Consecutive Produce requests for the same partition, which are appended to the log as one entry.

    Args:
        request: The bytes of the first request.
        first: The first request's batch.
    """

    __slots__ = ("_batches", "_request", "acks", "first", "requests", "timeout_ms", "version")

    def __init__(
        self, version: int, request: bytes, acks: int, timeout_ms: int, first: PartitionData
    ) -> None:
        self.version, self._request = version, request
        self.acks, self.timeout_ms, self.first = acks, timeout_ms, first
        self.requests = [(request[4:8], 0)]
        """For each request: its correlation id, and the number of records in the requests before it."""
        self._batches: list[bytes | bytearray] = [first.records]

    def take_requests(
        self, stream: bytearray, records: int, requests_max: int, bytes_max: int
    ) -> tuple[int, int]:
        """Take further Produce requests from the front of ``stream``, as long as they resemble the first request.

        They may differ from it only in their correlation id and their batch.

        The first request must already have passed the broker's checks, and must have no producer ID. This method
        stops before a batch that cannot use the fast path, so that its request is handled separately.

        Args:
            records: The number of records in the first request.
            requests_max: The limit on the number of requests that this object holds.
            bytes_max: The limit on the total size of their batches. RUN_BYTES_MAX applies too.

        Returns:
            The run's total number of records and bytes.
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
        """Return the state machine command that appends the batches of all these requests."""
        if len(self._batches) == 1:
            return commands.append(*self.first)
        return commands.append_many(self.first.topic, self.first.partition, self._batches)

    def encode_responses(self, outcome: Outcome, start: int) -> bytes:
        """Return the length-prefixed responses to all these requests. ``start`` is the log start offset."""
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
    """Return the parts of a Produce response that are the same for all requests in a ``ProduceRun``.

    These are the length prefix, the body before the base offset, and the body after it.
    """
    body = encode_produce(version, [Produced(PartitionData(topic, partition, b""), error, -1, start)])
    at = _OFFSET_IN_RESPONSE + len(topic)
    return (4 + len(body)).to_bytes(4), body[:at], body[at + 8 :]

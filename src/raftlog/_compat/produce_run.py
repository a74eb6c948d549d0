"""The methods that ``ProduceRun`` had in earlier releases."""

from __future__ import annotations

from collections.abc import Callable

from raftlog.kafka.produce_fetch import PartitionData
from raftlog.store import record_batch
from raftlog.store.commands import Outcome


class ReleasedProduceRun:
    """A mixin of ``ProduceRun``."""

    __slots__ = ()

    first: PartitionData
    take_requests: Callable[..., tuple[int, int]]
    encode_responses: Callable[..., bytes]

    def extend(
        self,
        stream: bytearray,
        *numbers: int,
        records: int | None = None,
        requests_max: int | None = None,
        bytes_max: int | None = None,
    ) -> tuple[int, int]:
        """Take the requests that continue this run from ``stream``, and return a number of records and of bytes.

        ``extend(stream, records, requests_max, bytes_max)`` returns the run's totals, as ``take_requests`` does.
        ``extend(stream, requests_max, bytes_max)``, the form of release 0.2, returns only what it has added.
        """
        given = [*numbers, *(number for number in (records, requests_max, bytes_max) if number is not None)]
        if len(given) != 2 or records is not None:
            return self.take_requests(stream, *given)
        head = record_batch.parse(self.first.records)
        if head.producer >= 0:
            return 0, 0
        all_records, all_bytes = self.take_requests(stream, head.records, *given)
        return all_records - head.records, all_bytes - len(self.first.records)

    def responses(self, outcome: Outcome, start: int | None = None) -> bytes:
        """Call ``encode_responses``. The log start offset defaults to 0, or to -1 for an error."""
        if start is None:
            start = -1 if outcome.error else 0
        return self.encode_responses(outcome, start)

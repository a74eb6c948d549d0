"""Handles Produce requests: validates their batches, and proposes the valid ones to Raft.

The checks follow Kafka's order, with the exceptions in tests/support/kafka_answers/differences.py.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Generator, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from raftlog.kafka.errors import code
from raftlog.kafka.partition_errors import missing_error
from raftlog.kafka.produce_fetch import PRODUCE_VERSION_MIN, PartitionData, Produce, Produced
from raftlog.kafka.produce_run import ProduceRun
from raftlog.kafka.transaction_service import TransactionService
from raftlog.node.node import Node
from raftlog.node.ready_loop import NOT_LEADER, UNKNOWN
from raftlog.node.shard import Shard
from raftlog.security.users import User
from raftlog.store import commands, produced_batches, record_batch, transactions
from raftlog.store.batch_records import is_packed
from raftlog.store.commands import Outcome
from raftlog.store.partition import Partition
from raftlog.store.produced_batches import BatchRefusal
from raftlog.store.versions import Version

ProduceStep = asyncio.Future[Any] | None
"""A future that must complete before the next step can run, or None if there is nothing to wait for."""
_ACKS: Final = (-1, 0, 1)


@dataclass(slots=True)
class Traffic:
    """The number of records and bytes that were accepted for proposal, through all listeners."""

    produced: int = 0
    produced_bytes: int = 0


class ProduceService:
    """Validates and proposes the batches from all of a node's listeners."""

    def __init__(self, node: Node, transaction_service: TransactionService) -> None:
        self.traffic = Traffic()
        self._node, self._transactions = node, transaction_service
        self._settings = node.config.kafka
        self._unpacking = asyncio.Semaphore(2)
        """Limits concurrent inspections of compressed batches, each of which can decompress to 64 MiB."""

    def timeout_s(self, asked_ms: int) -> float:
        """Return how long a request waits for its batches to be committed."""
        return min(asked_ms, self._settings.produce_timeout_ms_max) / 1000

    def admit(
        self, user: User, run: ProduceRun, stream: bytearray, requests_max: int
    ) -> tuple[Shard, Partition] | None:
        """Check whether ``run``, a sequence of Produce requests for one partition, can take the fast path.

        If it can, count its traffic and return its shard and partition. Return None if its first request must go
        through ``produce()`` instead.

        Args:
            stream: The bytes received after the run's first request. Requests that continue the run are
                removed from it and added to the run.
            requests_max: The limit on the number of requests in the run.
        """
        name, number, batch = run.first
        shard, bytes_max = self._node.shard_of(name, number), self._settings.batch_bytes_max
        topic = shard.machine.topics.get(name)
        if (
            topic is None
            or (partition := topic.partitions.get(number)) is None
            or (topic.settings and topic.has_policy("compact"))
            or not user.topics.allows("write", name)
            or self._leader_refusal(shard, run.acks)
            or len(batch) > bytes_max
            or (head := produced_batches.ordinary(batch, run.version)) is None
        ):
            return None
        (records, producer), size = head, len(batch)
        if producer in partition.transactions.open:
            return None
        if stream and producer < 0 and self._node.version.allows(Version.RUNS):
            records, size = run.take_requests(stream, records, requests_max, bytes_max)
        self.traffic.produced += records
        self.traffic.produced_bytes += size
        return shard, partition

    def produce(
        self, user: User, produce: Produce, done: Callable[[list[Produced]], None]
    ) -> tuple[Iterator[ProduceStep], Callable[[], None]]:
        """Prepare to process a Produce request.

        Args:
            done: Called once, when every batch has a result or the request times out.

        Returns:
            An iterator of steps that propose the batches in order, and a function to call on timeout, which reports
            the unfinished batches as timed out.
        """
        results: list[Produced | None] = [None] * len(produce.data)
        left = len(results)
        finished = False

        def finish() -> None:
            nonlocal finished
            if not finished:
                finished = True
                pairs = zip(produce.data, results, strict=True)
                done([result or Produced(data, code(UNKNOWN.error)) for data, result in pairs])

        def answered(position: int, result: Produced) -> None:
            nonlocal left
            results[position] = result
            left -= 1
            if not left:
                finish()

        def steps() -> Iterator[ProduceStep]:
            if not results:
                finish()
            refused = self._request_refusal(user, produce)
            for position, data in enumerate(produce.data):
                yield None
                answer = partial(answered, position)
                if refusal := refused or (yield from self._append(user, produce, data, answer)):
                    answer(Produced(data, code(refusal.error), -1, -1, refusal.message, refusal.records))

        return steps(), finish

    def in_sequence(self, partition: Partition, data: PartitionData, command: bytes) -> bytes:
        """Return ``command``, wrapped in a check if its batch could overtake the producer's first batch (KAFKA-15591).

        A partition that has never had a batch cannot have forgotten a producer, so every producer must start there
        at sequence 0. A batch with a higher sequence is valid only if an earlier batch gets there first. That is
        known only when the batch is applied, so the state machine makes the check (see
        ``commands.unless_first()``).

        A recreated topic is exempt if this process remembers its deletion. Its producers continue their sequences, and
        librdkafka treats a rejection as fatal.
        """
        if partition.end or not self._node.version.allows(Version.FIRST_BATCHES):
            return command
        head, deleted = record_batch.parse(data.records), self._node.controller.machine.deleted
        is_later = head.producer >= 0 and head.sequence > 0 and data.topic not in deleted
        return commands.unless_first(data.topic, data.partition, command) if is_later else command

    def _request_refusal(self, user: User, produce: Produce) -> BatchRefusal | None:
        """Return the rejection that applies to all batches of a request, if there is one."""
        if produce.version < PRODUCE_VERSION_MIN:
            return BatchRefusal("UNSUPPORTED_VERSION")
        if produce.transactional_id is not None:
            error = self._transactions.refusal(user, produce.transactional_id)
            return BatchRefusal(error) if error else None
        if any(produced_batches.is_transactional(data.records) for data in produce.data):
            return BatchRefusal(
                "TRANSACTIONAL_ID_AUTHORIZATION_FAILED", "a transactional batch needs a transactional ID"
            )
        return None

    def _leader_refusal(self, shard: Shard, acks: int) -> BatchRefusal | None:
        if acks not in _ACKS:
            return BatchRefusal("INVALID_REQUIRED_ACKS", f"acks must be -1, 0 or 1, not {acks}")
        if not shard.core.leads:
            return BatchRefusal(NOT_LEADER.error)
        wanted = self._node.config.min_insync
        if acks == -1 and wanted and len(shard.in_sync()) < wanted:
            return BatchRefusal("NOT_ENOUGH_REPLICAS", f"fewer than {wanted} members are in sync")
        return None

    def _append(
        self, user: User, produce: Produce, data: PartitionData, answer: Callable[[Produced], None]
    ) -> Generator[ProduceStep, None, BatchRefusal | None]:
        """Validate a batch and propose it, or return why it is rejected. This is the last validation of its content."""
        if not user.topics.allows("write", data.topic):
            return BatchRefusal("TOPIC_AUTHORIZATION_FAILED")
        shard = self._node.shard_of(data.topic, data.partition)
        if (partition := shard.machine.partition(data.topic, data.partition)) is None:
            return BatchRefusal(missing_error(shard))
        if refusal := (
            produced_batches.format_refusal(data.records, produce.version)
            or self._leader_refusal(shard, produce.acks)
            or produced_batches.header_refusal(data.records, self._settings.batch_bytes_max)
        ):
            return refusal
        head = record_batch.parse(data.records)
        name = produce.transactional_id
        if name is not None and not head.flags & record_batch.TRANSACTIONAL:
            return BatchRefusal(
                "INVALID_RECORD", "a request with a transactional ID needs transactional batches"
            )
        if name is None and head.producer in partition.transactions.open:
            return BatchRefusal(
                "INVALID_TXN_STATE", "the batch is not part of its producer's open transaction"
            )
        needs_keys = shard.machine.topics[data.topic].has_policy("compact")
        if needs_keys or produced_batches.has_wrong_times(data.records):
            inspection = asyncio.ensure_future(self._inspect(data.records, needs_keys))
            try:
                while not inspection.done():
                    yield inspection
            finally:
                inspection.cancel()  # This has an effect only if the client has disconnected.
            if isinstance(batch := inspection.result(), BatchRefusal):
                return batch
            data = data._replace(records=batch)

        def applied(outcome: Outcome) -> None:
            offset = -1 if outcome.error else outcome.value
            answer(Produced(data, code(outcome.error), offset, partition.start))

        self.traffic.produced += head.records
        self.traffic.produced_bytes += len(data.records)
        command = commands.append(*data) if name is None else transactions.append(name, *data)
        shard.ready_loop.propose(self.in_sequence(partition, data, command), applied)
        return None

    async def _inspect(self, batch: bytes, needs_keys: bool) -> bytes | BatchRefusal:
        async with self._unpacking if is_packed(batch) else contextlib.nullcontext():
            return await produced_batches.inspected(batch, self._node.turns, needs_keys=needs_keys)

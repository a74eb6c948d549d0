"""Produce requests: which batches are refused and why, in Kafka's order of errors. The others become proposals."""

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
"""What must be done before the next step can be taken, if anything."""
_ACKS: Final = (-1, 0, 1)


@dataclass(slots=True)
class Traffic:
    """What clients have sent, by whichever listener they came."""

    produced: int = 0
    produced_bytes: int = 0


class ProduceService:
    """Takes the batches of all listeners of a node."""

    def __init__(self, node: Node, transaction_service: TransactionService) -> None:
        self.traffic = Traffic()
        self._node, self._transactions = node, transaction_service
        self._settings = node.config.kafka
        self._unpacking = asyncio.Semaphore(2)
        """Each may hold a batch that unpacks to 64 MiB."""

    def timeout_s(self, asked_ms: int) -> float:
        """Return how long a request waits for its batches to be committed."""
        return min(asked_ms, self._settings.produce_timeout_ms_max) / 1000

    def admit(
        self, user: User, run: ProduceRun, stream: bytearray, requests_max: int
    ) -> tuple[Shard, Partition] | None:
        """Return where a run may be proposed, and count it as traffic; None if produce() must decide.

        stream: what follows its first request; the run takes what continues it, up to requests_max in all.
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
            records, size = run.extend(stream, records, requests_max, bytes_max)
        self.traffic.produced += records
        self.traffic.produced_bytes += size
        return shard, partition

    def produce(
        self, user: User, produce: Produce, done: Callable[[list[Produced]], None]
    ) -> tuple[Iterator[ProduceStep], Callable[[], None]]:
        """Return steps that each propose one batch, and what answers for the batches that are late.

        done: called once, when all are answered.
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
        """Return the command for an admitted batch, guarded if it might overtake its producer's first (KAFKA-15591).

        A partition that never had a batch has forgotten no producer, so there each must begin at 0. Whether an earlier
        batch is still on its way is known only when this one is applied. A topic that was made again is exempt: its
        producers go on with their sequences, and librdkafka takes a refusal as fatal.
        """
        if partition.end or not self._node.version.allows(Version.FIRST_BATCHES):
            return command
        head, deleted = record_batch.parse(data.records), self._node.controller.machine.deleted
        is_later = head.producer >= 0 and head.sequence > 0 and data.topic not in deleted
        return commands.unless_first(data.topic, data.partition, command) if is_later else command

    def _request_refusal(self, user: User, produce: Produce) -> BatchRefusal | None:
        """Return why none of a request's batches is taken."""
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
        """Propose a batch, or return why not: once proposed, it is applied everywhere as it is."""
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
                inspection.cancel()  # if the client is gone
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

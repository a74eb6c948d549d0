"""What Kafka's requests mean here: a Produce is a proposal, a Fetch reads what is applied, an offset is its place."""

from __future__ import annotations

import asyncio
import copy
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial

from raftlog.errors import ProtocolError
from raftlog.kafka import produce_fetch
from raftlog.kafka.backpressure import Backpressure
from raftlog.kafka.errors import code
from raftlog.kafka.fetches import FetchService
from raftlog.kafka.group_service import GroupService
from raftlog.kafka.leader_watch import LeaderWatch
from raftlog.kafka.produce_run import ProduceRun
from raftlog.kafka.transaction_service import TransactionService
from raftlog.node.node import Node
from raftlog.node.ready_loop import NOT_LEADER, UNKNOWN, ask
from raftlog.node.shard import Shard
from raftlog.security.users import User
from raftlog.store import commands, record_batch, transactions
from raftlog.store.commands import Outcome
from raftlog.store.record_batch import CONTROL, TRANSACTIONAL
from raftlog.store.versions import Version

Results = list[tuple[produce_fetch.PartitionData, int, int]]
Produced = Callable[[Results, dict[int, str]], None]


@dataclass(slots=True)
class Traffic:
    """What clients have sent, by whichever listener they came."""

    produced: int = 0
    produced_bytes: int = 0


class KafkaBroker:
    """A node as Kafka clients see it that connect to one of its two listeners: see ``published``."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self.machine = node.controller.machine
        self.settings = node.config.kafka
        self.cluster = node.config.cluster
        self.listen = node.config.own.kafka
        self.auto_create_topics = self.settings.auto_create_topics
        self.default_partitions = self.settings.default_partitions
        self.traffic = Traffic()
        self.backpressure = Backpressure(self.settings)
        self.groups = GroupService(node.controller.ready_loop, node.config.groups)
        self.leadership = LeaderWatch(node.controller.ready_loop, node.config)
        self.transactions = TransactionService(node, self.leadership)
        self.fetches = FetchService(node, self.backpressure)
        self.time_searches = asyncio.Semaphore(2)
        """Each may hold a batch that unpacks to 64 MiB."""
        self._listener = "kafka"
        self._ready_loop = node.controller.ready_loop
        self._core = node.controller.core

    def published(self) -> KafkaBroker:
        """Return the same node as its second listener shows it: every member at its published address."""
        other = copy.copy(self)
        other.listen, other._listener = self.settings.published_listen, "published"
        return other

    # --- who leads ----------------------------------------------------------------------------------------

    @property
    def leader(self) -> int:
        """Who leads shard 0, and so is Kafka's controller and every group's coordinator; 0 when none is known."""
        return self._core.leader

    @property
    def leads(self) -> bool:
        """Whether this node leads shard 0."""
        return self._core.leads

    @property
    def has_joined(self) -> bool:
        """Whether this node has applied the change that made it a member, and so all topics that are older."""
        return self._core.id in self._core.membership.nodes

    def racks(self) -> dict[int, str | None]:
        """Return the racks of this node and of the peers that are connected."""
        hellos = {**self.node.peers.hellos(), self._core.id: self.node.peers.identity}
        return {node: hello.get("rack") or None for node, hello in hellos.items()}

    def brokers(self) -> dict[int, str]:
        """Return each member's Kafka address for clients of this listener; its own where it has no other."""
        return {
            node: address.get(self._listener) or address["kafka"]
            for node, address in self.node.members.addresses().items()
        }

    def offline(self) -> tuple[int, ...]:
        """Return the members with which this node has no connection either way; never one it takes for a leader.

        A node that has not joined knows nothing of the others, and names itself: clients should ask them.
        """
        if not self.has_joined:
            return (self._core.id,)
        heard = {*self.node.peers.hellos(), *(shard.core.leader for shard in self.node.shards)}
        return tuple(
            node for node, link in self.node.peers.links.items() if not link.connected and node not in heard
        )

    # --- produce ------------------------------------------------------------------------------------------

    def produce(
        self, user: User, produce: produce_fetch.Produce, done: Produced
    ) -> tuple[Iterator[None], Callable[[], None]]:
        """Return steps that each propose one batch, and what answers for the batches that are late.

        done: called once, when all are answered.
        """
        asked = produce.data
        results: list[Outcome | None] = [None] * len(asked)
        reasons: dict[int, str] = {}
        left = len(asked)
        finished = False

        def finish() -> None:
            nonlocal finished
            if not finished:
                finished = True
                pairs = zip(asked, (outcome or UNKNOWN for outcome in results), strict=True)
                done([(a, code(o.error), -1 if o.error else o.value) for a, o in pairs], reasons)

        def answered(position: int, outcome: Outcome) -> None:
            nonlocal left
            results[position] = outcome
            left -= 1
            if not left:
                finish()

        def steps() -> Iterator[None]:
            if not asked:
                finish()
            name = produce.transactional_id
            refused = "" if name is None else self.transactions.refusal(user, name)
            for position, data in enumerate(asked):
                yield
                shard = self.node.shard_of(data.topic, data.partition)
                outcome = (
                    Outcome(refused)
                    if refused
                    else self._refusal(shard, produce.acks)
                    or self._check(shard, user, data, position, reasons, 0 if name is None else TRANSACTIONAL)
                )
                if outcome is not None:
                    answered(position, outcome)
                    continue
                command = commands.append(*data) if name is None else transactions.append(name, *data)
                shard.ready_loop.propose(self.in_sequence(shard, data, command), partial(answered, position))

        return steps(), finish

    def admit(self, user: User, run: ProduceRun, stream: bytearray, requests_max: int) -> Shard | None:
        """Return the shard to which a run may be proposed, and count it as traffic; None if it is refused.

        stream: what follows its first request; the run takes what continues it, up to requests_max in all.
        """
        shard = self.node.shard_of(run.first.topic, run.first.partition)
        if self._refusal(shard, run.acks) or self._check(shard, user, run.first, 0, {}):
            return None
        if stream and self.node.version.allows(Version.RUNS):
            records, size = run.extend(stream, requests_max, self.settings.batch_bytes_max)
            self.traffic.produced += records
            self.traffic.produced_bytes += size
        return shard

    def in_sequence(self, shard: Shard, data: produce_fetch.PartitionData, command: bytes) -> bytes:
        """Return the command for an admitted batch, guarded if it might overtake its producer's first (KAFKA-15591).

        A partition that never had a batch has forgotten no producer, so there each must begin at 0. Whether an earlier
        batch is still on its way is known only when this one is applied. A topic that was made again is exempt: its
        producers go on with their sequences, and librdkafka takes a refusal as fatal.
        """
        partition = shard.machine.partition(data.topic, data.partition)
        if partition is None or partition.end or not self.node.version.allows(Version.FIRST_BATCHES):
            return command
        head = record_batch.parse(data.records)
        is_later = head.producer >= 0 and head.sequence > 0 and data.topic not in self.machine.deleted
        return commands.unless_first(data.topic, data.partition, command) if is_later else command

    def _refusal(self, shard: Shard, acks: int) -> Outcome | None:
        if not shard.core.leads:
            return NOT_LEADER
        if acks not in (-1, 0, 1):
            return Outcome("INVALID_REQUIRED_ACKS")
        wanted = self.node.config.min_insync
        if acks == -1 and wanted and len(shard.in_sync()) < wanted:
            return Outcome("NOT_ENOUGH_REPLICAS")
        return None

    def _check(
        self,
        shard: Shard,
        user: User,
        data: produce_fetch.PartitionData,
        position: int,
        reasons: dict[int, str],
        flags: int = 0,
    ) -> Outcome | None:
        """Return why a batch is not taken, None when it is: once proposed, it is applied everywhere as it is.

        flags: TRANSACTIONAL if its request names a transactional id.
        """
        if not user.topics.allows("write", data.topic):
            return Outcome("TOPIC_AUTHORIZATION_FAILED")
        if shard.machine.partition(data.topic, data.partition) is None:
            return Outcome("UNKNOWN_TOPIC_OR_PARTITION")
        if len(data.records) > self.settings.batch_bytes_max:
            return Outcome("MESSAGE_TOO_LARGE")
        try:
            head = record_batch.check(data.records)
        except ProtocolError as error:
            reasons[position] = str(error)
            return Outcome("CORRUPT_MESSAGE")
        if head.flags & (TRANSACTIONAL | CONTROL) != flags:
            reasons[position] = (
                "a batch must be transactional if and only if its request is, and must not be a control batch"
            )
            return Outcome("INVALID_RECORD")
        self.traffic.produced += head.records
        self.traffic.produced_bytes += len(data.records)
        return None

    # --- shard 0 ------------------------------------------------------------------------------------------

    def forward(self, command: bytes) -> None:
        """Propose a command here or at the leader, and do not wait."""
        self._ready_loop.forward(command)

    async def propose(self, command: bytes, timeout_s: float) -> Outcome:
        """Propose a command and wait until it is applied."""
        return await self._ready_loop.commit(command, timeout_s)

    async def read(self, timeout_s: float) -> Outcome:
        """Wait until this node's state is up to date (thesis §6.4)."""
        return await ask(self._ready_loop.read, timeout_s)

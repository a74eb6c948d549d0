"""Presents a node as a Kafka broker. A Produce becomes a Raft proposal, and a Fetch reads applied records."""

from __future__ import annotations

import asyncio
import copy

from raftlog._compat.broker import Produced, ReleasedBroker, Results  # noqa: F401 - released here
from raftlog.kafka.backpressure import Backpressure
from raftlog.kafka.fetches import FetchService
from raftlog.kafka.group_service import GroupService
from raftlog.kafka.leader_watch import LeaderWatch
from raftlog.kafka.produces import ProduceService, Traffic  # noqa: F401 - Traffic was released here
from raftlog.kafka.transaction_service import TransactionService
from raftlog.node.node import Node
from raftlog.node.ready_loop import ask
from raftlog.store.commands import Outcome


class KafkaBroker(ReleasedBroker):
    """A node as seen by the Kafka clients of one listener.

    A node can have a second listener, which advertises other addresses. ``published()`` returns the broker for it.
    """

    def __init__(self, node: Node) -> None:
        self.node = node
        self.machine = node.controller.machine
        self.settings = node.config.kafka
        self.cluster = node.config.cluster
        self.listen = node.config.own.kafka
        self.auto_create_topics = self.settings.auto_create_topics
        self.default_partitions = self.settings.default_partitions
        self.backpressure = Backpressure(self.settings)
        self.groups = GroupService(node.controller.ready_loop, node.config.groups)
        self.leadership = LeaderWatch(node.controller.ready_loop, node.config)
        self.transactions = TransactionService(node, self.leadership)
        self.produces = ProduceService(node, self.transactions)
        self.traffic = self.produces.traffic
        self.fetches = FetchService(node, self.backpressure)
        self.time_searches = asyncio.Semaphore(2)
        """Limits concurrent searches by timestamp, each of which can hold a batch that decompresses to 64 MiB."""
        self.listener_name = "kafka"
        self._ready_loop = node.controller.ready_loop
        self._core = node.controller.core

    def published(self) -> KafkaBroker:
        """Return a copy of this broker for the second listener, which advertises the ``published`` addresses."""
        other = copy.copy(self)
        other.listen, other.listener_name = self.settings.published_listen, "published"
        return other

    # --- leader and members -------------------------------------------------------------------------------

    @property
    def leader(self) -> int:
        """The leader of shard 0, which is Kafka's controller and every group's coordinator, or 0 if it is unknown."""
        return self._core.leader

    @property
    def leads(self) -> bool:
        """Whether this node leads shard 0."""
        return self._core.leads

    @property
    def has_joined(self) -> bool:
        """Whether this node has applied the change that made it a member, and therefore knows all older topics."""
        return self._core.id in self._core.membership.nodes

    def racks(self) -> dict[int, str | None]:
        """Return the racks of this node and of the peers that are connected."""
        hellos = {**self.node.peers.hellos(), self._core.id: self.node.peers.identity}
        return {node: hello.get("rack") or None for node, hello in hellos.items()}

    def brokers(self) -> dict[int, str]:
        """Return each member's address for this listener.

        If a member has no address for this listener, its ordinary ``kafka`` address is used.
        """
        return {
            node: address.get(self.listener_name) or address["kafka"]
            for node, address in self.node.members.addresses().items()
        }

    def offline(self) -> tuple[int, ...]:
        """Return the members that have no connection to or from this node. A known leader is never included.

        A node that has not joined the cluster knows nothing about the others, so it returns only itself, which
        sends clients to the other nodes. A node that is shutting down and no longer leads any shard also returns
        only itself. Its links are closing, so it would otherwise report every other member as offline.
        """
        is_leaving = self.node.stopped.is_set() and not any(shard.core.leads for shard in self.node.shards)
        if is_leaving or not self.has_joined:
            return (self._core.id,)
        heard = {*self.node.peers.hellos(), *(shard.core.leader for shard in self.node.shards)}
        return tuple(
            node for node, link in self.node.peers.links.items() if not link.connected and node not in heard
        )

    # --- shard 0 ------------------------------------------------------------------------------------------

    def forward(self, command: bytes) -> None:
        """Propose a command locally or through the leader, without waiting for the result."""
        self._ready_loop.forward(command)

    async def propose(self, command: bytes, timeout_s: float) -> Outcome:
        """Propose a command and wait until it is applied."""
        return await self._ready_loop.commit(command, timeout_s)

    async def read(self, timeout_s: float) -> Outcome:
        """Wait until this node's state is up to date (Ongaro's thesis §6.4)."""
        return await ask(self._ready_loop.read, timeout_s)

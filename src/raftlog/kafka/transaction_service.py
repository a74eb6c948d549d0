"""The transaction coordinator. On the leader, it proposes transaction commands and expires transactions.

The transactions' state is in store/transactions.py, and is replicated, so a new leader has nothing to load.
"""

from __future__ import annotations

import asyncio
import itertools
import logging
import time
from collections.abc import Iterable
from typing import Final, Protocol

from raftlog.kafka.errors import FOR_COORDINATORS
from raftlog.kafka.leader_watch import LeaderWatch
from raftlog.node.catalog import comes_true
from raftlog.node.node import Node
from raftlog.node.ready_loop import NOT_LEADER, UNKNOWN
from raftlog.security.users import User
from raftlog.store import transactions
from raftlog.store.commands import Outcome
from raftlog.store.transactions import Origin, ProducerEpoch
from raftlog.store.versions import Version

log = logging.getLogger("raftlog")

_EXPIRY_S: Final = 0.5
_RESEND_S: Final = 0.02
_ARRIVAL_S: Final = 0.02
"""How long ``drain()`` waits for an EndTxn request that may still be on its way, in seconds.

A client may have just learned that this node is the coordinator.
"""
_DRAIN_S: Final = 1.0
_NO_CONNECTION: Final = -1
"""A value for ``Origin.token`` that matches no connection."""


class ProducerConnection(Protocol):
    """A client's connection, on which an EndTxn may arrive."""

    origin: Origin

    def retire(self) -> None:
        """Close the connection as soon as all its pending requests have been answered."""


def now_ms() -> int:
    """Return the wall-clock time to put into a command."""
    return int(time.time() * 1000)


class TransactionService:
    """Coordinates all transactions while this node leads."""

    def __init__(self, node: Node, leadership: LeaderWatch | None = None) -> None:
        self.settings = node.config.transactions
        self.unavailable = (
            "raftlog supports transactions only with shards = 1" if len(node.shards) > 1 else ""
        )
        """Why this cluster does not support transactions, or "" if it does.

        A single Raft log entry ends a transaction, so all of the transaction's partitions must be in the same
        shard.
        """
        self.listeners: list[Iterable[ProducerConnection]] = []
        """The open connections of each listener."""
        self.retired: set[Origin] = set()
        """The connections that this node began to close when it last became the coordinator."""
        self._node = node
        self._leadership = leadership or LeaderWatch(node.controller.ready_loop, node.config)
        self._ready_loop, self._machine = node.controller.ready_loop, node.controller.machine
        self._next_expiry = 0.0
        self._term = self._ending = 0
        self._ready_loop.on_elected.append(self._elected)
        self._ready_loop.on_applied.append(self._applied)

    def refusal(self, user: User, name: bytes) -> str:
        """Return the error that prevents a user from using a transactional id now, or "" if there is none."""
        if self.unavailable or not user.transactional_ids.allows("write", name):
            return "TRANSACTIONAL_ID_AUTHORIZATION_FAILED"
        if refusal := self._node.version.refusal(Version.TRANSACTIONS):
            log.warning("a transaction was refused: %s", refusal)
            return "UNSUPPORTED_VERSION"
        return ""

    async def write(self, command: bytes) -> Outcome:
        """Commit a command to the log, and return its outcome. Errors are mapped to Kafka's coordinator errors."""
        return _for_clients(await self._ready_loop.commit(command))

    async def end(self, name: str, who: ProducerEpoch, origin: Origin, *, commit: bool) -> Outcome:
        """Commit or abort a transaction.

        If this node loses leadership meanwhile, it forwards the command to the new leader, because the kafkajs
        client does not retry the request.
        """
        is_responsible = self._leadership.led_recently
        self._ending += 1
        try:
            outcome = await self._ready_loop.commit(
                transactions.end(name, who, now_ms(), origin, commit=commit)
            )
            if is_responsible and outcome in (NOT_LEADER, UNKNOWN):
                outcome = await self._end_at_next_leader(name, who, origin, commit=commit)
        finally:
            self._ending -= 1
        return _for_clients(outcome)

    async def drain(self) -> None:
        """Before this node stops, wait briefly for the EndTxn requests that are pending or about to arrive."""
        if self._ending or self._machine.transactions.open():
            await asyncio.sleep(_ARRIVAL_S)
            await comes_true(lambda: not self._ending, _DRAIN_S)

    async def _end_at_next_leader(
        self, name: str, who: ProducerEpoch, origin: Origin, *, commit: bool
    ) -> Outcome:
        """Forward the command to the new leader repeatedly, until a linearizable read shows its outcome."""
        deadline = time.monotonic() + self._leadership.wait_s
        while time.monotonic() < deadline and await self._leadership.confirm():
            found = self._machine.transactions.to_end(name, who, origin, commit=commit)
            if isinstance(found, Outcome):
                return found
            # This origin ties the command to the transaction that is open now. However late or often the command
            # arrives, it cannot end a later transaction.
            pinned = Origin(_NO_CONNECTION, found.index)
            self._ready_loop.forward(transactions.end(name, who, now_ms(), pinned, commit=commit))
            await asyncio.sleep(_RESEND_S)
        return UNKNOWN

    def _elected(self) -> None:
        """Call ``_retire_connections()`` before any client can learn that this node is the coordinator."""
        self.retired = set()
        self._retire_connections()

    def _applied(self) -> None:
        """Call ``_retire_connections()`` again when this leader applies the first log entry of its own Raft term.

        Earlier entries, which were not yet applied at the election, may have begun more transactions.
        """
        ready_loop = self._ready_loop
        if ready_loop.applied_term != self._term:
            self._term = ready_loop.applied_term
            if ready_loop.core.leads and ready_loop.core.term == self._term:
                self._retire_connections()

    def _retire_connections(self) -> None:
        """Close the client connections over which a transaction that began under an earlier leader cannot be ended.

        A client may have connected while this node was still a follower, before its transaction began. An EndTxn on
        such a connection would be rejected as stale, and the kafkajs client would not resend it. If the connection
        is closed beforehand, kafkajs opens a new one instead.
        """
        inherited = self._machine.transactions.open()
        newest = max((transaction.index for transaction in inherited), default=0)
        tokens = {transaction.token for transaction in inherited}
        for connection in itertools.chain(*self.listeners):
            if connection.origin.applied < newest and connection.origin.token not in tokens:
                self.retired.add(connection.origin)
                connection.retire()

    def tick(self) -> None:
        """Expire timed-out transactions and unused ids. This is called several times a second."""
        self._leadership.tick()
        shard = self._node.controller
        if shard.core.leads and time.monotonic() >= self._next_expiry:
            self._next_expiry = time.monotonic() + _EXPIRY_S
            at_ms, retention_ms = now_ms(), int(self.settings.id_retention_s * 1000)
            is_due = shard.machine.transactions.expired(at_ms, retention_ms)
            if is_due and self._node.version.allows(Version.TRANSACTIONS):
                shard.ready_loop.propose(transactions.expire(at_ms, retention_ms), lambda _outcome: None)


def _for_clients(outcome: Outcome) -> Outcome:
    return Outcome(FOR_COORDINATORS.get(outcome.error, outcome.error), outcome.value)

"""Transactions on this node: their commands go to the log while it leads, and its clock times them out.

It remembers nothing, so a new leader has nothing to load: store/transactions.py decides.
"""

from __future__ import annotations

import logging
import time
from typing import Final

from raftlog.kafka.errors import FOR_COORDINATORS
from raftlog.node.node import Node
from raftlog.security.users import User
from raftlog.store import transactions
from raftlog.store.commands import Outcome
from raftlog.store.versions import Version

log = logging.getLogger("raftlog")

_EXPIRY_S: Final = 0.5


class TransactionService:
    """Coordinates all transactions while this node leads."""

    def __init__(self, node: Node) -> None:
        self.settings = node.config.transactions
        self.unavailable = (
            "raftlog supports transactions only with shards = 1" if len(node.shards) > 1 else ""
        )
        """Why there are none in this cluster: one entry ends a transaction, so its partitions must share a log."""
        self._node = node
        self._next_expiry = 0.0

    def refusal(self, user: User, name: bytes) -> str:
        """Return why a user cannot use a transactional id now, "" when they can."""
        if self.unavailable or not user.transactional_ids.allows("write", name):
            return "TRANSACTIONAL_ID_AUTHORIZATION_FAILED"
        if refusal := self._node.version.refusal(Version.TRANSACTIONS):
            log.warning("a transaction was refused: %s", refusal)
            return "UNSUPPORTED_VERSION"
        return ""

    async def write(self, command: bytes) -> Outcome:
        """Put a command into the log; return its outcome, with errors as clients expect them of a coordinator."""
        error, value = await self._node.controller.ready_loop.commit(command)
        return Outcome(FOR_COORDINATORS.get(error, error), value)

    def tick(self) -> None:
        """Abort what has timed out; called several times a second."""
        shard = self._node.controller
        if shard.core.leads and time.monotonic() >= self._next_expiry:
            self._next_expiry = time.monotonic() + _EXPIRY_S
            at_ms, retention_ms = int(time.time() * 1000), int(self.settings.id_retention_s * 1000)
            is_due = shard.machine.transactions.expired(at_ms, retention_ms)
            if is_due and self._node.version.allows(Version.TRANSACTIONS):
                shard.ready_loop.propose(transactions.expire(at_ms, retention_ms), lambda _outcome: None)

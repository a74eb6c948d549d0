"""The topic catalog. Shard 0 decides which topics exist, and every other shard copies that into its own log.

Every change increments the catalog's version. When a shard's leader sees a newer version in its local replica of
shard 0, it proposes the difference to its own shard. That proposal takes effect only if the shard still has the
version from which the difference was computed. A shard's catalog therefore only moves forward, whichever node leads
it, and a change that a crash interrupts needs no recovery.

A change is acknowledged to the client once every shard has it. A topic is created only after every shard has
applied the earlier deletions, so a message for a new topic never reaches a deleted topic of the same name.
"""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from raftlog.node.ready_loop import NOT_LEADER, UNKNOWN, ask
from raftlog.node.shard import Shard
from raftlog.placement import CONTROLLER
from raftlog.store import commands
from raftlog.store.commands import Outcome
from raftlog.store.versions import Version

_POLL_S: Final = 0.01


async def comes_true(condition: Callable[[], bool], timeout_s: float) -> bool:
    """Poll a condition, and return whether it became true within the timeout."""
    for _ in range(int(timeout_s / _POLL_S)):
        if condition():
            break
        await asyncio.sleep(_POLL_S)
    return condition()


class Catalog:
    """The topics of all shards, as this node has applied them."""

    def __init__(self, shards: Sequence[Shard]) -> None:
        self._source, self._copies = shards[CONTROLLER].machine, shards[CONTROLLER + 1 :]
        self._controller = shards[CONTROLLER]
        self._proposing: set[Shard] = set()

    def tick(self) -> None:
        """Propose the missing catalog changes to each shard that this node leads and whose catalog is out of date."""
        for shard in self._copies:
            is_behind = shard.machine.catalog_version < self._source.catalog_version
            if is_behind and shard.core.leads and shard not in self._proposing:
                self._propose(shard)

    def _propose(self, shard: Shard) -> None:
        old, new = shard.machine.catalog(), self._source.catalog()
        changes = {name: new.get(name) for name in old | new if old.get(name) != new.get(name)}
        command = commands.follow_catalog(
            shard.machine.catalog_version, self._source.catalog_version, changes
        )
        self._proposing.add(shard)
        shard.ready_loop.propose(command, lambda _outcome: self._proposing.discard(shard))

    def creation(self, name: bytes, partitions: int, settings: Mapping[str, int | None]) -> bytes:
        """Return the command that creates a topic, to be proposed to shard 0."""
        if not self._copies:
            return commands.create_topic(name, partitions, settings)
        settled = min(shard.machine.catalog_version for shard in self._copies)
        return commands.create_sharded_topic(name, partitions, settings, settled)

    async def catch_up(self, timeout_s: float) -> bool:
        """Wait until the local replica of shard 0 has applied everything committed. Return False on timeout.

        The read is retried if it fails, for example during an election.
        """
        deadline = time.monotonic() + timeout_s
        while (await ask(self._controller.ready_loop.read, deadline - time.monotonic())).error:
            if time.monotonic() >= deadline:
                return False
            await asyncio.sleep(_POLL_S)
        return True

    async def change(self, command: bytes, timeout_s: float) -> Outcome:
        """Commit a topic command to shard 0.

        A follower forwards the command to the leader, and learns the outcome by applying the entry.
        """
        core, ready_loop = self._controller.core, self._controller.ready_loop
        if core.leads:
            return await ready_loop.commit(command, timeout_s)
        if not core.leader or not ready_loop.version.allows(Version.DELETION):
            return NOT_LEADER
        command = commands.made_unique(command, secrets.randbits(64))
        deadline, term, outcomes = time.monotonic() + timeout_s, core.term, self._source.awaited
        outcomes[command] = None
        try:
            ready_loop.forward(command)
            while outcomes[command] is None and time.monotonic() < deadline:
                await asyncio.sleep(_POLL_S)
                # After a change of Raft term, either the new leader has the command or it is probably lost. So
                # catch up once more, and then stop waiting.
                is_last_chance = core.term != term
                await self.catch_up(deadline - time.monotonic())
                if is_last_chance:
                    break
            return outcomes[command] or UNKNOWN
        finally:
            del outcomes[command]

    async def settle(self, timeout_s: float = 10.0) -> str:
        """Wait until every local shard has the catalog changes that shard 0 has applied. Return a Kafka error or ""."""
        version = self._source.catalog_version
        is_settled = await comes_true(
            lambda: all(shard.machine.catalog_version >= version for shard in self._copies), timeout_s
        )
        return "" if is_settled else "REQUEST_TIMED_OUT"

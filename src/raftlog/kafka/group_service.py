"""Runs the group coordinator while this node is the leader, and connects it to the clock, the log and clients.

The leader of shard 0 coordinates all groups. A new leader takes over once it has applied everything that
earlier leaders committed.
"""

from __future__ import annotations

import asyncio
import time
from typing import Final

from raftlog._compat.group_service import ReleasedGroupService
from raftlog.config import GroupSettings
from raftlog.groups.coordinator import Coordinator, GroupView
from raftlog.groups.events import Answer, Event, Heartbeat, Join, Reply, Sync
from raftlog.groups.rebalance import Clock, Phase
from raftlog.kafka.errors import FOR_COORDINATORS
from raftlog.node.ready_loop import ReadyLoop
from raftlog.store import consumer_groups
from raftlog.store.commands import Outcome
from raftlog.store.consumer_groups import GROUPS_MAX, NO_GENERATION, Committed, Group

_STALL_S: Final = 1.0
_EXPIRY_S: Final = 10.0
_UNUSED_GROUPS_S: Final = 600.0
"""The usual interval at which groups without members or offsets are removed, as in Kafka.

Until they are removed, they are listed as empty.
"""


class GroupService(ReleasedGroupService):
    """Handles the requests of all consumer groups while this node is the leader."""

    def __init__(self, ready_loop: ReadyLoop, settings: GroupSettings) -> None:
        self.settings = settings
        self._ready_loop, self._machine = ready_loop, ready_loop.machine
        self._coordinator: Coordinator | None = None
        self._term = 0
        self._loading = False
        self._ticked = self._checked = self._expired = time.monotonic()
        self._stalled_s = 0.0

    # --- coordinator lifecycle ----------------------------------------------------------------------------

    def _now(self) -> float:
        """Return the coordinator's time in seconds. A longer stall of this process counts as only _STALL_S.

        Otherwise a stall would expire the sessions of members whose heartbeats could not be processed.
        ``tick()`` detects the stall and corrects the time.
        """
        return time.monotonic() - self._stalled_s

    def current(self) -> Coordinator | None:
        """Return the coordinator, or None if this node is not the leader or is still loading the groups.

        This also starts or stops the coordinator if leadership has changed.
        """
        core = self._ready_loop.core
        if self._coordinator is not None and (not core.leads or core.term != self._term):
            coordinator, self._coordinator = self._coordinator, None
            coordinator.resign()
            self._act(coordinator)
        if self._coordinator is None and core.leads and not self._loading:
            self._loading = True
            term = core.term
            self._ready_loop.read(lambda outcome: self._load(outcome, term))
        return self._coordinator

    def _load(self, outcome: Outcome, term: int) -> None:
        self._loading = False
        core = self._ready_loop.core
        if not outcome.error and core.leads and core.term == term:
            now = self._now()
            clock = Clock(self.settings.initial_delay_ms / 1000, time.time() - now)
            self._term = term
            self._coordinator = Coordinator(lambda: self._machine.consumers.groups, clock, now)

    def tick(self) -> None:
        """Expire sessions, rebalances and old offsets. This is called several times a second."""
        now = time.monotonic()
        self._stalled_s += max(0.0, now - self._ticked - _STALL_S)
        self._ticked = now
        coordinator = self.current()
        if coordinator is None:
            return
        coordinator.tick(self._now())
        self._act(coordinator)
        if now - self._checked >= min(_EXPIRY_S, self.settings.offsets_retention_s):
            self._checked = now
            self._expire(now)

    def _expire(self, now: float) -> None:
        consumers, retention_s = self._machine.consumers, self.settings.offsets_retention_s
        at_ms, retention_ms = int(time.time() * 1000), int(retention_s * 1000)
        expired = consumers.expired(at_ms, retention_ms)
        unused_are_due = (
            now - self._expired >= min(_UNUSED_GROUPS_S, retention_s)
            or len(consumers.groups) > GROUPS_MAX // 2
        )
        if any(expired.values()) or (expired and unused_are_due):
            self._ready_loop.propose(consumer_groups.expire(at_ms, retention_ms), lambda outcome: None)
        if unused_are_due:
            self._expired = now

    def _act(self, coordinator: Coordinator) -> None:
        """Send the coordinator's pending replies, and propose its pending commands."""
        for decision in coordinator.take():
            if isinstance(decision, Answer):
                ticket = decision.ticket
                assert isinstance(ticket, asyncio.Future)
                if not ticket.done():
                    ticket.set_result(decision.reply)
            else:
                self._propose(coordinator, decision.group, decision.command)

    def _propose(self, coordinator: Coordinator, group: str, command: bytes) -> None:
        def stored(outcome: Outcome) -> None:
            if coordinator is self._coordinator:
                coordinator.stored(group, outcome, self._now())
                self._act(coordinator)

        self._ready_loop.propose(command, stored)

    # --- client requests ----------------------------------------------------------------------------------

    def unavailable(self) -> str:
        """Return the error for a request that this node cannot coordinate now, or "" if it can."""
        if self.current() is not None:
            return ""
        return "COORDINATOR_LOAD_IN_PROGRESS" if self._ready_loop.core.leads else "NOT_COORDINATOR"

    async def ask(self, group: str, event: Event) -> Reply:
        """Pass an event to the coordinator and wait for the reply, which can take as long as a rebalance."""
        coordinator = self.current()
        if coordinator is None:
            # As in Kafka, heartbeats and syncs never get COORDINATOR_LOAD_IN_PROGRESS, because some clients
            # treat it as fatal.
            if self._ready_loop.core.leads and isinstance(event, Heartbeat) and not event.commits:
                return Reply()
            if self._ready_loop.core.leads and isinstance(event, Sync):
                return Reply("REBALANCE_IN_PROGRESS")
            return Reply(self.unavailable())
        if isinstance(event, Join) and not self._machine.consumers.has_room_for(group):
            return Reply("POLICY_VIOLATION")
        ticket: asyncio.Future[Reply] = asyncio.get_running_loop().create_future()
        coordinator.handle(group, event, ticket, self._now())
        self._act(coordinator)
        try:
            return await ticket
        except asyncio.CancelledError:
            coordinator.gone(group, ticket, self._now())
            raise

    async def commit_offsets(
        self, group: str, sender: Heartbeat, offsets: dict[tuple[str, int], Committed]
    ) -> str:
        """Commit offsets. Return the error, or "" for none.

        A sender without a group generation is either an admin client or a consumer that assigns partitions to
        itself. Such a sender may commit only while the group is empty.
        """
        generation, member = NO_GENERATION, ""
        view = self.view(group) if sender.generation < 0 else None
        if sender.generation >= 0 or (view is not None and view.phase != Phase.EMPTY):
            if refused := (await self.ask(group, sender)).error:
                return refused
            generation, member = sender.generation, sender.member
        if not offsets:
            return self.unavailable()
        return await self.write(consumer_groups.commit(group, generation, member, offsets))

    async def delete(self, group: str) -> str:
        """Delete an empty group and its offsets, and return the error or "". Call ``fresh()`` first."""
        coordinator = self.current()
        if coordinator is None:
            return self.unavailable()
        view = coordinator.view(group)
        if view is None:
            return "GROUP_ID_NOT_FOUND"
        if view.phase != Phase.EMPTY:
            return "NON_EMPTY_GROUP"
        coordinator.drop_if_empty(group)
        error = await self.write(consumer_groups.delete(group))
        # GROUP_ID_NOT_FOUND counts as success here. A group that has only handed out member IDs exists in the
        # coordinator's memory, but was never written to the Raft log.
        return "" if error == "GROUP_ID_NOT_FOUND" else error

    async def write(self, command: bytes) -> str:
        """Commit a command, and return its error in the form that clients expect from a group coordinator."""
        done: asyncio.Future[Outcome] = asyncio.get_running_loop().create_future()
        self._ready_loop.propose(command, lambda outcome: None if done.done() else done.set_result(outcome))
        error = (await done).error
        return FOR_COORDINATORS.get(error, error)

    async def fresh(self) -> str:
        """Wait until the coordinator is loaded and all earlier commits are applied. Return the error, or ""."""
        if not self._ready_loop.core.leads:
            return "NOT_COORDINATOR"
        self.current()  # A new leader starts to load the groups here, and finishes before the read below.
        done: asyncio.Future[Outcome] = asyncio.get_running_loop().create_future()
        self._ready_loop.read(lambda outcome: None if done.done() else done.set_result(outcome))
        error = (await done).error
        return FOR_COORDINATORS.get(error, error) or self.unavailable()

    def view(self, name: str) -> GroupView | None:
        """Return a group, or None if it does not exist or this node does not coordinate it."""
        coordinator = self.current()
        return None if coordinator is None else coordinator.view(name)

    def stored(self, name: str) -> Group | None:
        """Return a group's replicated state, or None if it has none."""
        return self._machine.consumers.groups.get(name)

"""Consumer groups on this node: the coordinator while it leads, given a clock, the log and connections.

The coordinator is whoever leads, so a new leader becomes it once it has applied all that its predecessors committed.
"""

from __future__ import annotations

import asyncio
import time
from typing import Final

from raftlog.config import GroupSettings
from raftlog.groups.coordinator import Coordinator
from raftlog.groups.events import Answer, Event, Heartbeat, Reply
from raftlog.groups.rebalance import Clock, Phase
from raftlog.kafka.errors import FOR_COORDINATORS
from raftlog.node.ready_loop import ReadyLoop
from raftlog.store import consumer_groups
from raftlog.store.commands import Outcome
from raftlog.store.consumer_groups import NO_GENERATION, Committed, Group

_STALL_S: Final = 1.0
_EXPIRY_S: Final = 10.0


class GroupService:
    """Answers for all consumer groups while this node leads."""

    def __init__(self, ready_loop: ReadyLoop, settings: GroupSettings) -> None:
        self.settings = settings
        self._ready_loop, self._machine = ready_loop, ready_loop.machine
        self._coordinator: Coordinator | None = None
        self._term = 0
        self._loading = False
        self._ticked = self._expired = time.monotonic()
        self._stalled_s = 0.0

    # --- being the coordinator ----------------------------------------------------------------------------

    def _now(self) -> float:
        """Return the coordinator's time. It stands still while this process does, or members that could not be heard
        would count as dead."""
        return time.monotonic() - self._stalled_s

    def current(self) -> Coordinator | None:
        """Return the coordinator, None while this node does not lead or does not know yet what its predecessors did."""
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
        """Let time pass; called several times a second."""
        now = time.monotonic()
        self._stalled_s += max(0.0, now - self._ticked - _STALL_S)
        self._ticked = now
        coordinator = self.current()
        if coordinator is None:
            return
        coordinator.tick(self._now())
        self._act(coordinator)
        if now - self._expired >= _EXPIRY_S:
            self._expired = now
            at_ms, retention_ms = int(time.time() * 1000), int(self.settings.offsets_retention_s * 1000)
            if self._machine.consumers.expired(at_ms, retention_ms):
                self._ready_loop.propose(consumer_groups.expire(at_ms, retention_ms), lambda outcome: None)

    def _act(self, coordinator: Coordinator) -> None:
        """Do what the coordinator has decided."""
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

    # --- what clients ask ---------------------------------------------------------------------------------

    async def ask(self, group: str, event: Event) -> Reply:
        """Give the coordinator an event and wait for the answer, which a rebalance may take its time for."""
        coordinator = self.current()
        if coordinator is None:
            loading = self._ready_loop.core.leads
            if loading and isinstance(event, Heartbeat) and not event.commits:
                return Reply()  # as Kafka does: some clients give up a group for any other answer
            return Reply("COORDINATOR_LOAD_IN_PROGRESS" if loading else "NOT_COORDINATOR")
        ticket: asyncio.Future[Reply] = asyncio.get_running_loop().create_future()
        coordinator.handle(group, event, ticket, self._now())
        self._act(coordinator)
        try:
            return await ticket
        except asyncio.CancelledError:
            coordinator.gone(group, ticket, self._now())
            raise

    async def commit(
        self, group: str, member: Heartbeat | None, offsets: dict[tuple[str, int], Committed]
    ) -> str:
        """Commit offsets as a member, or as nobody for consumers that assign partitions to themselves.

        Returns the error, "" for none.
        """
        if member is not None:
            refused = (await self.ask(group, member)).error
            if refused:
                return refused
        generation, name = (member.generation, member.member) if member else (NO_GENERATION, "")
        return await self.write(consumer_groups.commit(group, generation, name, offsets))

    async def write(self, command: bytes) -> str:
        """Put a command into the log; return its error as clients of groups know it."""
        done: asyncio.Future[Outcome] = asyncio.get_running_loop().create_future()
        self._ready_loop.propose(command, lambda outcome: None if done.done() else done.set_result(outcome))
        error = (await done).error
        return FOR_COORDINATORS.get(error, error)

    async def fresh(self) -> str:
        """Wait until all that was committed before is applied here; return the error, "" when it is."""
        if not self._ready_loop.core.leads:
            return "NOT_COORDINATOR"
        done: asyncio.Future[Outcome] = asyncio.get_running_loop().create_future()
        self._ready_loop.read(lambda outcome: None if done.done() else done.set_result(outcome))
        error = (await done).error
        return FOR_COORDINATORS.get(error, error)

    def stored(self, name: str) -> Group | None:
        """Return what the log says of a group."""
        return self._machine.consumers.groups.get(name)

    def listed(self) -> dict[str, tuple[str, str]]:
        """Return each group's type of protocol and state by its name; none on a node that does not lead."""
        coordinator = self.current()
        if coordinator is None:
            return {}
        stored = {
            name: (group.protocol_type, Phase.EMPTY.value)
            for name, group in self._machine.consumers.groups.items()
        }
        active = {
            name: (one.group.protocol_type, one.phase.value) for name, one in coordinator.active.items()
        }
        return stored | active

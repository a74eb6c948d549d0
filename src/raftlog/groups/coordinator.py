"""The group coordinator. It runs on the leader, and manages every consumer group that has members."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from raftlog.groups.events import Answer, Decision, Event, Heartbeat, Join, Reply
from raftlog.groups.rebalance import Clock, Phase, Rebalance
from raftlog.store.commands import Outcome
from raftlog.store.consumer_groups import Group, Member


class GroupView(NamedTuple):
    """A consumer group as clients see it. During a rebalance, ``members`` can differ from the replicated state."""

    group: Group
    phase: Phase
    members: list[Member]


class Coordinator:
    """Passes each client request, such as a join or a heartbeat, to the consumer group that it names.

    The methods do no I/O. They queue decisions, such as a reply to send, which the caller collects with ``take()``.

    Args:
        groups: Returns the replicated state of all groups.
    """

    def __init__(self, groups: Callable[[], dict[str, Group]], clock: Clock, now: float) -> None:
        self._stored, self._clock = groups, clock
        self.active: dict[str, Rebalance] = {}
        self._decisions: list[Decision] = []
        for name, group in groups().items():
            if group.members:
                self.active[name] = Rebalance(name, group, clock, now)

    def take(self) -> list[Decision]:
        """Return and clear the queued decisions."""
        decisions, self._decisions = self._decisions, []
        return decisions

    def handle(self, name: str, event: Event, ticket: object, now: float) -> None:
        """Handle an event for a group. ``ticket`` identifies the request, and is copied into the queued ``Answer``."""
        group = self.active.get(name)
        if group is None:
            stored = self._stored().get(name)
            if not isinstance(event, Join) or (event.member.id and stored is None):
                commits_to_no_group = isinstance(event, Heartbeat) and event.commits and stored is None
                error = "ILLEGAL_GENERATION" if commits_to_no_group else "UNKNOWN_MEMBER_ID"
                self._decisions.append(Answer(ticket, Reply(error)))
                return
            group = self.active[name] = Rebalance(name, stored, self._clock, now)
        group.handle(event, ticket, now)
        self._gather(group)

    def view(self, name: str) -> GroupView | None:
        """Return a group, or None if it does not exist."""
        if (active := self.active.get(name)) is not None:
            return GroupView(active.group, active.reported_phase, active.members)
        stored = self._stored().get(name)
        return None if stored is None else GroupView(stored, Phase.EMPTY, [])

    def names(self) -> list[str]:
        """Return the names of all groups, sorted."""
        return sorted(self._stored().keys() | self.active.keys())

    def drop_if_empty(self, name: str) -> None:
        """Discard the in-memory state of a group that is being deleted, if it is empty.

        That state includes the member IDs that the group has issued.
        """
        if name in self.active and self.active[name].phase == Phase.EMPTY:
            del self.active[name]

    def stored(self, name: str, outcome: Outcome, now: float) -> None:
        """Tell a group the outcome of the command that it proposed to the Raft log.

        If the outcome is an error, the command may still take effect.
        """
        group = self.active[name]
        group.stored(outcome, self._stored().get(name), now)
        self._gather(group)

    def gone(self, name: str, ticket: object, now: float) -> None:
        """Handle the disconnection of the client that was waiting with this ticket."""
        if name in self.active:
            self.active[name].gone(ticket, now)

    def tick(self, now: float) -> None:
        """Check the timeouts of all active groups."""
        for group in list(self.active.values()):
            group.tick(now)
            self._gather(group)

    def resign(self) -> None:
        """Answer all waiting requests with NOT_COORDINATOR, because this node is no longer the leader."""
        for group in self.active.values():
            group.give_up()
            self._decisions += group.decisions
        self.active = {}

    def _gather(self, group: Rebalance) -> None:
        self._decisions += group.decisions
        group.decisions = []
        if group.idle:
            del self.active[group.name]

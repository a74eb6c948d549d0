"""The coordinator: all groups that have members, while this node leads."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from raftlog.groups.events import Answer, Decision, Event, Heartbeat, Join, Reply
from raftlog.groups.rebalance import Clock, Phase, Rebalance
from raftlog.store.commands import Outcome
from raftlog.store.consumer_groups import Group, Member


class GroupView(NamedTuple):
    """A group as clients see it. During a rebalance, its members are not yet those in the log."""

    group: Group
    phase: Phase
    members: list[Member]


class Coordinator:
    """Groups by name. groups: what the log says of them. Every method may leave decisions; take() gives them."""

    def __init__(self, groups: Callable[[], dict[str, Group]], clock: Clock, now: float) -> None:
        self._stored, self._clock = groups, clock
        self.active: dict[str, Rebalance] = {}
        self._decisions: list[Decision] = []
        for name, group in groups().items():
            if group.members:
                self.active[name] = Rebalance(name, group, clock, now)

    def take(self) -> list[Decision]:
        """Return what has been decided since the last call."""
        decisions, self._decisions = self._decisions, []
        return decisions

    def handle(self, name: str, event: Event, ticket: object, now: float) -> None:
        """Take an event of a group. ticket: comes back with the answer."""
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
        """Forget the member IDs that an empty group has given out, because the group is being deleted."""
        if name in self.active and self.active[name].phase == Phase.EMPTY:
            del self.active[name]

    def stored(self, name: str, outcome: Outcome, now: float) -> None:
        """A proposed command has been applied, or never will be for all that is known."""
        group = self.active[name]
        group.stored(outcome, self._stored().get(name), now)
        self._gather(group)

    def gone(self, name: str, ticket: object, now: float) -> None:
        """The client that waited with this ticket has hung up."""
        if name in self.active:
            self.active[name].gone(ticket, now)

    def tick(self, now: float) -> None:
        """Let time pass."""
        for group in list(self.active.values()):
            group.tick(now)
            self._gather(group)

    def resign(self) -> None:
        """This node leads no longer: send everyone who waits to the next coordinator."""
        for group in self.active.values():
            group.give_up()
            self._decisions += group.decisions
        self.active = {}

    def _gather(self, group: Rebalance) -> None:
        self._decisions += group.decisions
        group.decisions = []
        if group.idle:
            del self.active[group.name]

"""A group coordinator with an in-memory log and simulated members, driven by a test or by a random seed."""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from random import Random

from raftlog.groups.coordinator import Coordinator
from raftlog.groups.events import Answer, Event, Heartbeat, Join, Leave, Reply, Sync
from raftlog.groups.rebalance import Clock
from raftlog.store import consumer_groups
from raftlog.store.consumer_groups import Committed, ConsumerGroups, Member

NAME = "g"
SESSION_S = 10.0


class GroupWorld:
    """One consumer group. Commands wait in ``log`` until ``apply`` is called, unless ``at_once`` is set."""

    def __init__(self, *, at_once: bool = True, initial_delay_s: float = 0.0) -> None:
        self.state = ConsumerGroups()
        self.log: deque[tuple[bytes, object]] = deque()
        self.answers: dict[object, Reply] = {}
        self.now = 100.0
        self._at_once = at_once
        self._clock = Clock(initial_delay_s, 0.0)
        self._tickets = 0
        self.elect()

    def elect(self) -> None:
        """Elect a new leader, which knows only what is in the log."""
        self.coordinator = Coordinator(lambda: self.state.groups, self._clock, self.now)

    def fail_over(self) -> None:
        """Replace the leader, and drop the commands that it proposed but did not apply."""
        self.coordinator.resign()
        self._act()
        while self.log:
            _, ticket = self.log.popleft()
            self.answers[ticket] = Reply("COORDINATOR_NOT_AVAILABLE")
        self.elect()

    def send(self, event: Event) -> int:
        """Send the coordinator an event, and return the key under which its reply will appear in ``answers``."""
        self._tickets += 1
        self.coordinator.handle(NAME, event, self._tickets, self.now)
        self._act()
        return self._tickets

    def ask(self, event: Event) -> Reply:
        """Send an event that is answered at once."""
        return self.answers[self.send(event)]

    def pass_time(self, seconds: float) -> None:
        """Advance the simulated clock."""
        self.now += seconds
        self.coordinator.tick(self.now)
        self._act()

    def _act(self) -> None:
        for decision in self.coordinator.take():
            if isinstance(decision, Answer):
                self.answers[decision.ticket] = decision.reply
            else:
                self.log.append((decision.command, None))
        while self._at_once and self.log:
            self.apply()

    def apply(self) -> None:
        """Apply the oldest command of the log."""
        command, ticket = self.log.popleft()
        outcome = self.state.apply(command)
        if ticket is None:
            self.coordinator.stored(NAME, outcome, self.now)
            self._act()
        else:
            self.answers[ticket] = Reply(outcome.error)

    def commit(self, member: str, generation: int, offsets: dict[int, int]) -> int:
        """Commit offsets as a node does: first through the coordinator, then through the log."""
        ticket = self.send(Heartbeat(member, None, generation, commits=True))
        if not self.answers[ticket].error:
            del self.answers[ticket]
            committed = {("t", key): Committed(offset, -1, "", 0) for key, offset in offsets.items()}
            self.log.append((consumer_groups.commit(NAME, generation, member, committed), ticket))
            while self._at_once and self.log:
                self.apply()
        return ticket

    def committed(self) -> dict[int, int]:
        """Return the committed offsets by partition."""
        group = self.state.groups.get(NAME)
        return {key[1]: committed.offset for key, committed in group.offsets.items()} if group else {}


def joining(new_id: str, member: str = "", instance: str | None = None, says: bytes = b"") -> Join:
    """Return the join request of a consumer with one protocol. It is given ``new_id`` if it has no member ID yet."""
    session_ms = int(SESSION_S * 1000)
    described = Member(member, instance, new_id, "127.0.0.1", session_ms, session_ms, (("range", says),))
    return Join(described, "consumer", new_id)


@dataclass(slots=True)
class Consumer:
    """A member that reads an endless stream, commits its offsets, and occasionally stalls for too long."""

    number: int
    partitions: int
    id: str = ""
    generation: int = -1
    positions: dict[int, int] = field(default_factory=dict)
    waits_for: int = 0
    asleep_until: float = 0.0
    born: int = 0

    def step(self, world: GroupWorld, rng: Random) -> None:
        """Take one random action."""
        if world.now < self.asleep_until:
            return
        if self.waits_for:
            reply = world.answers.get(self.waits_for)
            if reply is not None:
                self.waits_for = 0
                self._answered(world, reply)
        elif self.generation < 0:
            self.born += 1
            self.waits_for = world.send(joining(f"{self.number}.{self.born}", self.id))
        elif rng.random() < 0.02:
            self.asleep_until = world.now + rng.choice((1.0, 2 * SESSION_S))
        elif rng.random() < 0.01:
            world.send(Leave(self.id, None))
            self._lost()
        elif rng.random() < 0.5 and self.positions:
            for key in self.positions:
                self.positions[key] += rng.randrange(3)
            world.commit(self.id, self.generation, dict(self.positions))  # and does not wait
        else:
            self.waits_for = world.send(Heartbeat(self.id, None, self.generation))

    def _answered(self, world: GroupWorld, reply: Reply) -> None:
        if reply.error == "REBALANCE_IN_PROGRESS" or "COORDINATOR" in reply.error:
            self.generation = -1
        elif reply.error:
            self._lost()
        elif reply.generation >= 0:
            self.id, self.generation, self.positions = reply.member, reply.generation, {}
            owners = [member for member, _, _ in reply.members]
            given = {
                owner: bytes(range(place, self.partitions, len(owners))) for place, owner in enumerate(owners)
            }
            self.waits_for = world.send(Sync(self.id, None, self.generation, given))
        elif reply.assignment:
            committed = world.committed()
            self.positions = {key: committed.get(key, 0) for key in reply.assignment}

    def _lost(self) -> None:
        self.id, self.generation, self.positions = "", -1, {}


class Violation(AssertionError):
    """A guarantee of consumer groups was violated."""


def run(seed: int, steps: int = 4000, consumers: int = 5, partitions: int = 7) -> int:
    """Run a group through stalled members, late commits and leader failures; return how much it committed.

    Raises Violation when a committed offset goes back, or a partition has two owners in one generation.
    """
    rng = Random(seed)
    world = GroupWorld(at_once=False, initial_delay_s=0.2)
    members = [Consumer(number, partitions) for number in range(consumers)]
    highest: dict[int, int] = {}
    for _ in range(steps):
        rng.choice(members).step(world, rng)
        if world.log and rng.random() < 0.6:
            world.apply()
        if rng.random() < 0.2:
            world.pass_time(rng.random())
        if rng.random() < 0.003:
            world.fail_over()
        for key, offset in world.committed().items():
            if offset < highest.get(key, 0):
                raise Violation(f"seed {seed}: partition {key} went from {highest[key]} back to {offset}")
            highest[key] = offset
        group = world.state.groups.get(NAME)
        owned = [key for member in group.members.values() for key in member.assignment] if group else []
        if len(owned) != len(set(owned)):
            raise Violation(f"seed {seed}: a partition has two owners: {sorted(owned)}")
    return sum(highest.values())

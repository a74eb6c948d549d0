"""What surrounds the simulated nodes: the clock, the wires, the disks, and what is known to be true.

Time is counted in microseconds and passes only from event to event. Every choice comes from the one
generator, so a seed gives the same run, step for step, on every machine.
"""

from __future__ import annotations

import heapq
import random
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from uuid import UUID

from raftlog.core.types import Membership, Message
from raftlog.peer_protocol import decode_message, encode_message
from raftlog.sim.disk import SimDisk
from raftlog.sim.invariants import Invariants
from raftlog.store.versions import NEWEST, Version

State = tuple[str, int]
"""What a snapshot holds: the digest of everything applied, and the version that it needs."""


@dataclass(frozen=True, slots=True)
class FaultProfile:
    """How bad it gets. Probabilities are per message; delays in microseconds; means of faults in seconds apart."""

    loss: float = 0.03
    duplicate: float = 0.02
    delay_us: tuple[int, int] = (100, 3_000)
    straggler: float = 0.03
    straggler_us: int = 80_000
    sync_us: tuple[int, int] = (50, 2_000)
    slow_sync: float = 0.01
    slow_sync_us: int = 120_000
    fault_every_s: float = 0.4
    proposal_every_us: int = 4_000
    compact_after: int = 60
    append_bytes_max: int = 64
    eager_commit: bool = False
    """As the real node has it; HARSH is eager, so that both ways are walked."""
    membership: float = 0.12
    """The share of faults that are a change of membership."""
    founded: bool = False
    """Whether the cluster has had its first leader before; it needs every vote, which takes long where it is bad."""
    wipe: float = 0.0
    """The share of faults that empty a disk. Only without other changes of membership, so that a majority is left."""
    upgrades: float = 0.0
    """The share of faults that start a node with another version, a newer one more often. With any, all begin old."""


HARSH = FaultProfile(
    loss=0.2,
    delay_us=(500, 12_000),
    straggler=0.1,
    fault_every_s=0.09,
    proposal_every_us=20_000,
    append_bytes_max=1,
    eager_commit=True,
    membership=0.3,
    founded=True,
)
"""Leaders live for a moment, and each entry travels alone: what figure 8 of the paper needs to happen."""

UPGRADES = FaultProfile(upgrades=0.7, membership=0.5, fault_every_s=0.12)
"""Nodes are upgraded, rolled back and added in any order."""


class Environment:
    """Clock, wires and disks of the nodes, and the invariants that their steps are held to.

    seed: of every choice. founders: how many nodes there are at first; one more waits to be added. deliver: hands a
    message that arrives, the snapshot content that goes with it and its sender's version to its node.
    """

    def __init__(
        self, seed: int, founders: int, profile: FaultProfile, deliver: Callable[[Message, State, int], None]
    ) -> None:
        self.rng = random.Random(seed)
        self.profile = profile
        self.now_us = 0
        self.calm = False
        """Whether faults have ended: then no message is lost, doubled or late."""
        voters, store = tuple(range(1, founders + 1)), UUID(int=1)
        self._founding = Membership(voters=voters, founding=True)
        named = Membership(voters=voters, stores=tuple((number, str(store)) for number in voters))
        first = named if profile.founded else self._founding
        self.disks = {number: SimDisk(number, first, store) for number in range(1, founders + 2)}
        oldest = Version.COMPACTION if profile.upgrades else NEWEST
        self.versions: dict[int, int] = dict.fromkeys(self.disks, oldest)
        """The version of the program on each node."""
        self.newest_run = dict(self.versions)
        """The highest that each has ever had."""
        self.invariants = Invariants()
        self.counts: Counter[str] = Counter()
        self.acked: dict[bytes, int] = {}
        """Payloads a client was told are committed, and their index."""
        self.cut: set[tuple[int, int]] = set()
        """(sender, receiver) of wires that carry nothing."""
        self._deliver = deliver
        self._events: list[tuple[int, int, Callable[[], None]]] = []
        self._sequence = 0

    # --- time ---------------------------------------------------------------------------------------------

    def after(self, delay_us: int, action: Callable[[], None]) -> None:
        """Let something happen delay_us from now."""
        self._sequence += 1
        heapq.heappush(self._events, (self.now_us + delay_us, self._sequence, action))

    def run_until(self, end_us: int) -> None:
        """Let simulated time pass up to end_us. Raises what an event raises."""
        while self._events and self._events[0][0] <= end_us:
            self.now_us, _, action = heapq.heappop(self._events)
            action()
            self.counts["events"] += 1
        self.now_us = end_us

    # --- wires --------------------------------------------------------------------------------------------

    def send(self, message: Message, state: State) -> None:
        """Put a message on the wire; it may be lost, late, doubled or overtaken. state: what a snapshot holds.

        As over a connection, it comes from one store and version and reaches one.
        """
        profile, rng = self.profile, self.rng
        if (message.sender, message.to) in self.cut or message.to not in self.disks:
            return
        copies = 1
        if not self.calm:
            if rng.random() < profile.loss:
                return
            copies += rng.random() < profile.duplicate
        data = encode_message(message)
        ends = self._end(message.sender), self._end(message.to)
        for _ in range(copies):
            delay = rng.randint(*profile.delay_us)
            if not self.calm and rng.random() < profile.straggler:
                delay += rng.randrange(profile.straggler_us)
            self.after(delay, lambda: self._arrive(data, state, *ends))

    def _end(self, number: int) -> tuple[str, int]:
        return self.store(number), self.versions[number]

    def _arrive(self, data: bytes, state: State, sender: tuple[str, int], receiver: tuple[str, int]) -> None:
        message = decode_message(data)
        message.store, version = sender
        if (message.sender, message.to) not in self.cut and receiver == self._end(message.to):
            self._deliver(message, state, version)

    # --- disks --------------------------------------------------------------------------------------------

    def store(self, number: int) -> str:
        """Return the id of what a node's disk holds."""
        return str(self.disks[number].store)

    def wipe(self, number: int, *, joins: bool = False) -> None:
        """Give a node that is down an empty disk. joins: whether its config file tells it to wait until it is added."""
        store = UUID(int=self.disks[number].store.int + 1)
        self.disks[number] = SimDisk(number, Membership() if joins else self._founding, store)
        self.invariants.forget(number)

    def sync_delay_us(self) -> int:
        """Return how long the next sync takes."""
        delay = self.rng.randint(*self.profile.sync_us)
        if self.rng.random() < self.profile.slow_sync:
            delay += self.rng.randrange(self.profile.slow_sync_us)
        return delay

    def durable_copies(self, index: int, term: int, members: Membership) -> int:
        """Return how many voters have an entry on their disks for good, or had it before they were wiped.

        A copy does not count if its holder would vote for a node without the entry (Raft §5.4.2, figure 8).
        """
        stores = dict(members.stores)
        disks = [self.disks[number] for number in members.voters if stores.get(number) == self.store(number)]
        holders = [disk for disk in disks if disk.has_durably(index, term)]
        rival = max((disk.last_term for disk in disks if disk not in holders), default=0)
        return len(members.voters) - len(disks) + sum(disk.last_term >= rival for disk in holders)

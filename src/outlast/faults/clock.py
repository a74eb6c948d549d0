"""A wall clock that jumps, or drifts, on a node whose programs follow one of their own (``--set clocks=on``).

Programs that ask the C library for the time follow it; a Go program does not, because it asks the kernel. It is the
wall clock alone: monotonic time goes on evenly, as when an administrator or NTP sets a clock. A clock that was set
back by healing has jumped once more; that is part of the experiment.
"""

from __future__ import annotations

import asyncio
import random
import time
from abc import abstractmethod
from collections.abc import Mapping
from typing import Final

from outlast.errors import ConfigError, HostError, UnavailableError
from outlast.faults.base import Effect, End, Fault, Injection, Mechanism, Param, number, of_target
from outlast.faults.scope import Scope
from outlast.history.history import JSON, Ending
from outlast.hosts.base import Clock
from outlast.systems.base import Cluster
from outlast.systems.probes import TellsTime

NO_CLOCKS: Final = (
    "the nodes share this machine's wall clock; start the lab with --set clocks=on to give each node its own"
)
FAR_S: Final = 1e9
LEAST_S: Final = 0.2
"""A jump that a question over a socket shows without doubt."""

LOOK_S: Final = 1.0
"""How long a drift is looked at."""


def the_clock(cluster: Cluster, host: str) -> Clock:
    """Return the clock of a host. Raises UnavailableError when it follows the machine's."""
    clock = cluster.lab.hosts[host].clock
    if clock is None:
        raise UnavailableError(
            f"{host} uses this machine's clock; only these nodes have their own: "
            f"{', '.join(n.name for n in cluster.spec.nodes)}"
        )
    return clock


async def ahead_s(cluster: Cluster, node: str) -> float:
    """Return how far a node's server says the time is ahead of the machine's. Raises HostError."""
    assert isinstance(cluster, TellsTime)
    before = time.time()
    return await cluster.wall_clock_s(node) - (before + time.time()) / 2


class WallClock(Fault):
    """What both have in common: where they apply, what is noted, and how it is undone."""

    mechanism = Mechanism.CLOCK
    scope = Scope.NODES

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Needs clocks to move, and servers to ask for the time."""
        if not cluster.spec.clocks:
            return NO_CLOCKS
        asked = isinstance(cluster, TellsTime)
        return None if asked else f"{cluster.spec.system} has no server that reports its current time"

    @abstractmethod
    def checked(self, params: Mapping[str, JSON]) -> float:
        """Return the parameter. Raises ConfigError when it is no number that makes sense."""

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Refuse an amount that would not show."""
        self.checked(params)

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Note what the clocks are set to."""
        offsets: dict[str, JSON] = {target: the_clock(cluster, target).offset_s for target in targets}
        return Injection(self.name, targets, params, {"offset_s": offsets})

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """The clock must not be back where it was."""
        (target,) = injection.targets
        is_back = abs(the_clock(cluster, target).offset_s - was_s(injection, target)) < LEAST_S / 100
        return End(Ending.LEAKED, f"the clock of {target} was reset") if is_back else None

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Set them to what they were."""
        for target in injection.targets:
            the_clock(cluster, target).set(was_s(injection, target))


def was_s(injection: Injection, target: str) -> float:
    """Return what a target's clock was set to before."""
    return float(str(of_target(injection, "offset_s", target)))


class ClockJump(WallClock):
    """It took effect when the server's own time is off by about as much as it was moved."""

    name = "clock_jump"
    about = "step a node's wall clock forward or backward"
    params = (Param("by_s", 60.0, "s", "size of the jump; a negative value moves the clock backward"),)

    def checked(self, params: Mapping[str, JSON]) -> float:
        """Any number of seconds that shows."""
        by_s = number(params, "by_s", -FAR_S)
        if not LEAST_S <= abs(by_s) <= FAR_S:
            raise ConfigError(
                f"by_s must be between {LEAST_S:g} and {FAR_S:g} s, positive or negative, got {by_s:g}"
            )
        return by_s

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Move them."""
        for target in injection.targets:
            the_clock(cluster, target).set(was_s(injection, target) + self.checked(injection.params))

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Ask the servers for the time."""
        by_s, evidence = self.checked(injection.params), []
        for target in injection.targets:
            try:
                moved_s = await ahead_s(cluster, target) - was_s(injection, target)
            except HostError as error:
                return Effect(None, error.message)
            evidence.append(f"{target}: the server clock is off by {moved_s:+.2f} s")
            if abs(moved_s - by_s) > abs(by_s) / 2:
                return Effect(False, evidence[-1])
        return Effect(True, "; ".join(evidence))


class ClockDrift(WallClock):
    """It took effect when the server's clock gains or loses about as much as it should while we look."""

    name = "clock_drift"
    about = "make a node's wall clock run fast or slow"
    params = (Param("pace", 1.5, "", "clock speed relative to real time: 1.5 is 50% fast, 0.9 is 10% slow"),)

    def checked(self, params: Mapping[str, JSON]) -> float:
        """A pace that a short look can tell from an even one."""
        pace = number(params, "pace")
        if not 0.05 <= abs(pace - 1) <= 100:
            raise ConfigError(f"pace must differ from 1 by at least 0.05 and at most 100, got {pace:g}")
        return pace

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Give them another pace."""
        for target in injection.targets:
            the_clock(cluster, target).set(was_s(injection, target), self.checked(injection.params))

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Ask the servers for the time twice."""
        wanted, evidence = self.checked(injection.params) - 1, []
        try:
            began = time.monotonic()
            before = {target: await ahead_s(cluster, target) for target in injection.targets}
            await asyncio.sleep(LOOK_S)
            after = {target: await ahead_s(cluster, target) for target in injection.targets}
        except HostError as error:
            return Effect(None, error.message)
        looked_s = time.monotonic() - began
        for target in injection.targets:
            gained_s = after[target] - before[target]
            evidence.append(f"{target}: the server clock drifted by {gained_s:+.3f} s in {looked_s:.2f} s")
            if abs(gained_s - wanted * looked_s) > abs(wanted) * looked_s / 2:
                return Effect(False, evidence[-1])
        return Effect(True, "; ".join(evidence))


FAULTS: Final[tuple[Fault, ...]] = (ClockJump(), ClockDrift())

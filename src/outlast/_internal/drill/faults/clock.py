"""Faults that make a node's wall clock jump or drift. They require per-node clocks (``--set clocks=on``).

Programs that get the time from the C library see the change. Go programs do not, because they bypass the C
library. Only the wall clock changes: monotonic time is unaffected, as when an administrator or NTP sets a
clock. Healing resets the clock, which causes another jump. That jump is part of the experiment.
"""

from __future__ import annotations

import asyncio
import random
import time
from abc import abstractmethod
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError, HostError, UnavailableError
from outlast._internal.drill.faults.base import (
    Effect,
    End,
    Fault,
    Injection,
    Mechanism,
    Param,
    number,
    of_target,
)
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.hosts.base import Clock
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.probes import ReportsClock
from outlast._internal.results.history.history import Ending

NO_CLOCKS: Final = (
    "the nodes share this machine's wall clock; start the lab with --set clocks=on to give each node its own"
)
FAR_S: Final = 1e9
LEAST_S: Final = 0.2
"""The smallest jump that can be detected reliably by querying a server over a socket."""

LOOK_S: Final = 1.0
"""The interval over which a drift is measured."""


def the_clock(cluster: Cluster, host: str) -> Clock:
    """Return a host's own clock. Raises UnavailableError if the host uses the machine's clock."""
    clock = cluster.lab.hosts[host].clock
    if clock is None:
        raise UnavailableError(
            f"{host} uses this machine's clock; only these nodes have their own: "
            f"{', '.join(n.name for n in cluster.spec.nodes)}"
        )
    return clock


async def ahead_s(cluster: Cluster, node: str) -> float:
    """Return how far the time reported by a node's server is ahead of the machine's. Raises HostError."""
    assert isinstance(cluster, ReportsClock)
    before = time.time()
    return await cluster.wall_clock_s(node) - (before + time.time()) / 2


class WallClock(Fault):
    """The base class of the clock faults. It records each target's clock offset, and restores it when healing."""

    mechanism = Mechanism.CLOCK
    scope = Scope.NODES

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Require per-node clocks, and servers that can report their current time."""
        if not cluster.spec.clocks:
            return NO_CLOCKS
        asked = isinstance(cluster, ReportsClock)
        return None if asked else f"{cluster.spec.system} has no server that reports its current time"

    @abstractmethod
    def checked(self, params: Mapping[str, JSON]) -> float:
        """Validate and return the size of the jump or the clock's speed. Raises ConfigError if it is out of range."""

    def check_params(self, params: Mapping[str, JSON]) -> None:
        self.checked(params)

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record each target's current clock offset."""
        offsets: dict[str, JSON] = {target: the_clock(cluster, target).offset_s for target in targets}
        return Injection(self.name, targets, params, {"offset_s": offsets})

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Report that the fault ended early (``LEAKED``) if the clock is back at its original offset."""
        (target,) = injection.targets
        is_back = abs(the_clock(cluster, target).offset_s - was_s(injection, target)) < LEAST_S / 100
        return End(Ending.LEAKED, f"the clock of {target} was reset") if is_back else None

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Restore each clock's original offset, and stop any drift."""
        for target in injection.targets:
            the_clock(cluster, target).set(was_s(injection, target))


def was_s(injection: Injection, target: str) -> float:
    """Return the offset that a target's clock had before the injection."""
    return float(str(of_target(injection, "offset_s", target)))


class ClockJump(WallClock):
    """Steps the wall clock. The fault took effect if the server's time moved by about the requested amount."""

    name = "clock_jump"
    about = "step a node's wall clock forward or backward"
    params = (Param("by_s", 60.0, "s", "size of the jump; a negative value moves the clock backward"),)

    def checked(self, params: Mapping[str, JSON]) -> float:
        """Return ``by_s``, which must be large enough to detect."""
        by_s = number(params, "by_s", -FAR_S)
        if not LEAST_S <= abs(by_s) <= FAR_S:
            raise ConfigError(
                f"by_s must be between {LEAST_S:g} and {FAR_S:g} s, positive or negative, got {by_s:g}"
            )
        return by_s

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        for target in injection.targets:
            the_clock(cluster, target).set(was_s(injection, target) + self.checked(injection.params))

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that each server's time has moved by the requested amount, to within 50%."""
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
    """Makes the wall clock run fast or slow.

    The fault took effect if the server's time drifts at about the requested rate.
    """

    name = "clock_drift"
    about = "make a node's wall clock run fast or slow"
    params = (Param("pace", 1.5, "", "clock speed relative to real time: 1.5 is 50% fast, 0.9 is 10% slow"),)

    def checked(self, params: Mapping[str, JSON]) -> float:
        """Return ``pace``, which must differ from 1 by enough to detect in a short measurement."""
        pace = number(params, "pace")
        if not 0.05 <= abs(pace - 1) <= 100:
            raise ConfigError(f"pace must differ from 1 by at least 0.05 and at most 100, got {pace:g}")
        return pace

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        for target in injection.targets:
            the_clock(cluster, target).set(was_s(injection, target), self.checked(injection.params))

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Read each server's time twice, and check that it drifts at the requested rate, to within 50%."""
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

"""``drill by-hand``: the user breaks the cluster while the workload runs, and Outlast detects when that happened."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.config import DrillSpec, stored_drill
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.run.load import Load
from outlast._internal.lab.clusters.observation import Observer
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.results.history.history import FaultRecord

BY_HAND: Final = "by-hand"
POLL_S: Final = 0.1
SILENCE_S: Final = 2.0
"""How long a node can be unresponsive, or a workload go without an acknowledgement, before that counts as a failure."""
STEADY_S: Final = 10.0
"""How long the cluster must be healthy again before the run ends, in seconds."""


def by_hand_drill(overrides: Sequence[str]) -> DrillSpec:
    """Return the by-hand drill. Its duration is an upper limit on the run.

    Args:
        overrides: The ``key=value`` arguments of ``--set``.

    Raises:
        ConfigError: An override is invalid or adds a timeline.
    """
    document: dict[str, JSON] = {
        "name": BY_HAND,
        "title": "Break the cluster manually while the workload runs",
        "workload": {"append": {"clients": 8, "rate": "100/s"}},
        "duration": "10m",
    }
    drill = stored_drill(document, f"drill {BY_HAND}", overrides)
    if drill.timeline:
        raise ConfigError(
            f"the {BY_HAND} drill injects no faults, so it cannot have a timeline", key="timeline"
        )
    return drill


class Bystander:
    """Replaces the fault injector in the by-hand drill. It injects nothing, and only watches for a failure.

    Attributes:
        records: A single fault record, which spans from the first sign of failure until the cluster is
            healthy again.
    """

    late_s = 0.0

    def __init__(self, cluster: Cluster, observer: Observer, load: Load, say: Callable[[str], None]) -> None:
        self._cluster = cluster
        self._observer = observer
        self._load = load
        self._say = say
        self._start_ns = 0
        self._roles: dict[str, tuple[str, int]] = {}
        self._answered_ns: dict[str, int] = {}
        self.records: list[FaultRecord] = []

    def begin(self, start_ns: int) -> None:
        """Record the monotonic time at which the workload started."""
        self._start_ns = start_ns

    async def run(self, end_ns: int) -> None:
        """Watch until the cluster has failed and then been healthy for ``STEADY_S``, or until ``end_ns``."""
        self._say("the workload is running: break something now, then restore it")
        while now_ns() < end_ns:
            await asyncio.sleep(POLL_S)
            signs = self._signs()
            if self.records:
                is_well = not signs and (await self._cluster.view()).ready
                healed_ns = (self.records[0].healed_ns or now_ns()) if is_well else None
                self.records[0] = replace(self.records[0], healed_ns=healed_ns)
                if healed_ns is not None and seconds_between(healed_ns, now_ns()) >= STEADY_S:
                    return
            elif signs:
                at_ns, target, words = min(signs)
                # Downtime is counted from the fault's start. Date the fault no later than the last acknowledgement, or
                # the beginning of the outage would not be counted.
                at_ns = max(self._start_ns, min([at_ns, *self._load.last_acks().values()]))
                self.records.append(FaultRecord("by_hand", (target,), at_ns, at_ns, at_ns, None, True, words))
                self._say(f"at {seconds_between(self._start_ns, at_ns):.1f} s: {words}")
        if not self.records:
            at_ns = self._start_ns
            self.records.append(
                FaultRecord(
                    "by_hand", ("no node",), at_ns, at_ns, at_ns, at_ns, False, "no failure was observed"
                )
            )

    def _signs(self) -> list[tuple[int, str, str]]:
        """Return the current signs of a failure or a role change.

        Each sign is a tuple of the monotonic time at which things were last seen working, the affected node
        or "clients", and a description.
        """
        signs, now = [], now_ns()
        for seen in self._observer.latest():
            well_ns = self._answered_ns.get(seen.node, self._start_ns)
            if seen.role:
                role = (seen.role, seen.timeline if seen.role == "primary" else 0)
                if self._roles.get(seen.node, role) != role:
                    signs.append((well_ns, seen.node, f"{seen.node} became {seen.role}"))
                self._roles[seen.node], self._answered_ns[seen.node] = role, seen.at_ns
            elif seconds_between(well_ns, now) > scaled(SILENCE_S):
                signs.append((well_ns, seen.node, f"{seen.node} stopped responding"))
        acked_ns = min(self._load.last_acks().values(), default=now)
        if seconds_between(acked_ns, now) > scaled(SILENCE_S):
            signs.append((acked_ns, "clients", "writes stopped being acknowledged"))
        return signs

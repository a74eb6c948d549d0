"""Searches for a schedule of faults under which a cluster loses a write, has two writers, or does not recover.

The search is coverage-guided. It first runs each fault alone (except faults on a standby), and holds it for longer
than a failover takes. If a schedule makes a node change state in a way not seen before, the search may extend that
schedule with one more fault at the moment of the change. Cluster managers tend to go wrong during such transitions.
Each schedule costs one run on a real cluster, and has at most ``FAULTS_MAX`` faults.

Source: Meng, Pîrlea, Roychoudhury and Sergey, Greybox Fuzzing of Distributed Systems, CCS 2023.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from outlast._internal.base.config import ClientsSpec, ClusterSpec, DrillSpec, TimelineEntry, WorkloadSpec
from outlast._internal.base.config.writing import written_drill
from outlast._internal.base.private_files import write_private
from outlast._internal.drill.faults.process.process_signal import has_manager
from outlast._internal.drill.faults.registry import fault
from outlast._internal.drill.run.stated_limits import judgeable
from outlast._internal.experiments.campaigns.chaos import Choice, fits, own_workload
from outlast._internal.experiments.campaigns.executor import Executor, judged, together
from outlast._internal.experiments.campaigns.outcome import signature
from outlast._internal.lab.interfaces.base import Cluster, HasMonitor
from outlast._internal.lab.interfaces.safety import adapted
from outlast._internal.results.history.attempts import InconclusiveAttempt

Schedule = tuple[TimelineEntry, ...]

FIRST_S: Final = 3.0
TAIL_S: Final = 8.0
FAULTS_MAX: Final = 3
EXPLORE: Final = 0.2
"""The probability that the search tries a completely random schedule instead of extending an earlier one."""

_ON_NODES: Final = (
    Choice("net_partition", ""),
    Choice("process_kill", "", params={"process": "manager"}),
    Choice("host_frozen", ""),
    Choice("host_power_off", ""),
    Choice("process_pause", "", params={"process": "manager"}),
    *(
        Choice("net_partition", "", params={"kind": kind})
        for kind in ("replication-only", "dcs-only", "one-way-in")
    ),
    Choice("process_pause", "", params={"process": "server"}),
    Choice("process_kill", "", params={"process": "server"}),
)
"""The faults to try on nodes.

The list starts with faults that leave the primary running, because those can lead to two writers.
"""


@dataclass(frozen=True, slots=True)
class FaultSpace:
    """The faults from which schedules are built.

    Attributes:
        faults: One entry for each fault and target. Each lasts for ``failover_s``.
        failover_s: The time allowed for a failover. It is slightly longer than the downtime that the cluster's
            timeouts imply.
    """

    spec: ClusterSpec
    workload: WorkloadSpec
    faults: Schedule
    failover_s: float
    recovery_s: float = 120.0

    @classmethod
    def of(cls, cluster: Cluster) -> FaultSpace:
        """Return the faults that can be injected into a cluster on this machine. The cluster need not be running."""
        spec, failover_s = cluster.spec, float(round(cluster.model.outage_s) + FIRST_S)
        choices = [
            replace(choice, on=target)
            for target in ("primary", "one-standby")
            for choice in _ON_NODES
            if choice.params.get("process") != "manager" or has_manager(cluster, spec.nodes[0].name)
        ]
        choices += [Choice("dcs_pause", "dcs-majority"), Choice("dcs_kill", "dcs-all")]
        choices += [Choice("host_power_off", "monitor")] if isinstance(cluster, HasMonitor) else []
        faults = tuple(
            TimelineEntry(
                at_s=FIRST_S, fault=choice.fault, on=choice.on, heal=failover_s, params=dict(choice.params)
            )
            for choice in choices
            if fits(choice, spec)
            and adapted(fault(choice.fault), cluster).unavailable_reason(cluster) is None
        )
        name = own_workload(spec)
        workload = WorkloadSpec(name=name, clients=ClientsSpec(follow=4, pinned=True), rate_per_s=100.0)
        return cls(spec, workload, faults, failover_s)

    def draw(self, rng: random.Random, at_s: float) -> TimelineEntry:
        """Return a random fault at ``at_s``, with a random duration of at most ``failover_s``."""
        lasts_s = round(rng.uniform(2.0, self.failover_s), 1)
        return replace(rng.choice(self.faults), at_s=round(at_s, 1), heal=lasts_s)

    def drill(self, schedule: Schedule) -> DrillSpec:
        """Return the drill for a schedule.

        The drill tests whether the cluster recovers, not how fast, so its downtime limit exceeds its duration.
        """
        duration_s = round(max(entry.at_s + float(entry.heal or 0) for entry in schedule) + TAIL_S, 1)
        outage_s = duration_s + 2 * self.failover_s
        limits = {"acked_lost": 0, "two_writers_s": 0, "replicas_equal": True, "outage_s": outage_s}
        return DrillSpec(
            name="search",
            title=describe(schedule)[:200],
            workload={self.workload.name: self.workload},
            timeline=schedule,
            duration_s=duration_s,
            recovery_s=self.recovery_s,
            checks=judgeable(limits, self.workload.name),
        )


def describe(schedule: Schedule) -> str:
    """Describe a schedule in one line."""
    return "; ".join(
        " ".join(map(str, [entry.fault or entry.action, *entry.params.values()]))
        + (f" on {entry.on}" if entry.on else "")
        + f" at {entry.at_s:g} s"
        for entry in schedule
    )


class Explorer:
    """Proposes the schedules to run.

    Args:
        guided: Whether to add faults to schedules that made a node change state in a way not seen before. If False,
            every schedule is random, which serves as a baseline for comparison.

    Attributes:
        coverage: The changes of a node's role or state that runs have shown so far.
    """

    def __init__(self, space: FaultSpace, rng: random.Random, *, guided: bool) -> None:
        self.space = space
        self.coverage: set[tuple[object, ...]] = set()
        self._rng, self._guided = rng, guided
        self._singles = [(entry,) for entry in space.faults if guided and entry.on != "one-standby"]
        self._leads: list[tuple[Schedule, float]] = []

    def propose(self) -> Schedule:
        """Return the next schedule to run."""
        rng, space = self._rng, self.space
        if self._singles:
            return self._singles.pop(0)
        if self._leads and rng.random() >= EXPLORE:
            schedule, at_s = rng.choice(self._leads)
            return (*schedule, space.draw(rng, at_s))
        later = sorted(rng.uniform(0, space.failover_s) for _ in range(rng.randrange(FAULTS_MAX)))
        return tuple(space.draw(rng, FIRST_S + after_s) for after_s in (0.0, *later))

    def learn(self, schedule: Schedule, report: Mapping[str, Any]) -> None:
        """Record the nodes' state changes in a run. Remember the time of each new kind, to add a fault there later.

        Only schedules that passed are extended, because a failing schedule would probably fail in the same way with
        more faults.
        """
        is_open = self._guided and report["verdict"] == "pass" and len(schedule) < FAULTS_MAX
        for at_s, edge in _edges(report["transitions"]):
            if is_open and edge not in self.coverage and at_s > schedule[-1].at_s:
                self._leads.append((schedule, at_s))
            self.coverage.add(edge)


def _edges(transitions: Sequence[Mapping[str, Any]]) -> Iterator[tuple[float, tuple[object, ...]]]:
    """Yield the time of each state change, and a key that identifies its kind.

    The key holds the source of the observation, the old and new state, and the sorted roles of all nodes just
    before the change. It omits node names, so that the same change on another node does not count as new.
    """
    states: dict[tuple[str, str], tuple[str, str]] = {}
    for change in transitions:
        key, state = (change["node"], change["source"]), (change["role"], change["state"])
        roles = sorted(role for (_node, source), (role, _state) in states.items() if source == "node")
        if key in states:
            yield change["at_s"], (change["source"], states[key], state, *roles)
        states[key] = state


@dataclass(slots=True)
class Counterexample:
    """One kind of failure that the search found.

    Attributes:
        run: The number of the first run that failed in this way. ``schedule``, ``reason`` and ``store`` (the
            directory of the stored results) are from that run.
        times: The number of runs that failed in this way.
    """

    signature: str
    run: int
    schedule: str
    reason: str
    store: str
    times: int = 0


@dataclass(slots=True)
class ScheduleSearch:
    """Runs each schedule of faults that ``explorer`` proposes as a drill, and collects the failures.

    Attributes:
        folder: The directory for the generated drill files.
        runs: The number of finished runs.
        passed: The number of runs that passed.
    """

    explorer: Explorer
    executor: Executor
    folder: Path
    say: Callable[[str], None]
    runs: int = 0
    passed: int = 0
    failures: dict[str, Counterexample] = field(default_factory=dict)
    inconclusive_attempts: list[InconclusiveAttempt] = field(default_factory=list)

    @property
    def failed(self) -> int:
        return sum(failure.times for failure in self.failures.values())

    async def run(self, seed: int, runs: int, *, keep_going: bool) -> None:
        """Run up to ``runs`` schedules. Unless ``keep_going`` is set, start no more after the first failure.

        Raises UnavailableError if a drill cannot be run.
        """
        numbers = iter(range(1, runs + 1))

        async def work() -> None:
            while (keep_going or not self.failures) and (number := next(numbers, 0)):
                await self.step(number, seed + number)

        await together(work() for _ in range(self.executor.places))

    async def step(self, number: int, seed: int) -> None:
        """Run the next schedule as run ``number``, and record its result. Raises UnavailableError."""
        schedule = self.explorer.propose()
        space, file = self.explorer.space, self.folder / f"{number}.yaml"
        write_private(file, written_drill(space.drill(schedule), space.spec))
        report = await judged(
            self.executor,
            ["drill", str(file), "--seed", str(seed)],
            f"run {number} ({describe(schedule)})",
            self.inconclusive_attempts.append,
        )
        self.runs += 1
        self.say(f"run {number}: {report['verdict'] if report else 'invalid'}: {describe(schedule)}")
        if report is None:
            return
        self.explorer.learn(schedule, report)
        self.passed += report["verdict"] == "pass"
        if report["verdict"] == "fail":
            blamed = [check for check in report["checks"] if check["verdict"] == "fail"]
            first = Counterexample(
                signature(blamed), number, describe(schedule), blamed[0]["summary"], report["store"]
            )
            self.failures.setdefault(first.signature, first).times += 1

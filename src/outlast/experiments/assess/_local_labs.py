"""Runs an assessment's drills on this machine. Many labs can wait at once, but only a few can start or recover."""

from __future__ import annotations

import contextlib
import math
import secrets
import time
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from functools import partial
from pathlib import Path
from typing import Final

from outlast.config import ClusterSpec
from outlast.experiments.assess.experiment import _CPU_BOUND
from outlast.experiments.campaigns import _capacity
from outlast.experiments.campaigns._forked_runs import ForkServer
from outlast.experiments.campaigns.executor import LAB_BYTES, Executor
from outlast.experiments.campaigns.outcome import RunEnd
from outlast.history.live import Live, read_live
from outlast.systems.registry import system


class LabPhase(StrEnum):
    """What a run is doing."""

    STARTING = "starting"
    RESTARTING = "restarting"
    FAULT = "fault injected"
    RECOVERING = "recovering"
    WATCHING = "observing"


CORES: Final = {
    LabPhase.STARTING: 1.0,
    LabPhase.RESTARTING: 1.0,
    LabPhase.FAULT: 0.15,
    LabPhase.RECOVERING: 0.35,
    LabPhase.WATCHING: 0.2,
}
"""What is reserved for a lab in each phase, enough for a slow machine."""
START_CORES: Final = 0.55
"""A lab also starts without a reservation if this much has been idle for WINDOW_S."""
WINDOW_S: Final = 3.0
SATURATED_CORES: Final = 0.2
RESTART_S: Final = 4.0
"""The downtime of a crash or a switchover depends on CPU time. It gets a core to itself for this long."""
RECOVERY_S: Final = 10.0
"""After a fault is healed, a node is busy for about this long. A cluster that takes longer is mostly waiting."""
BACK_OFF: Final = 0.7


def phase_of(live: Live | None) -> LabPhase:
    """Return the phase of a run from what it has published."""
    if live is None or not live.faults:  # a load may wait for the manager's loop
        return LabPhase.WATCHING if live and live.phase == "load" else LabPhase.STARTING
    if any(one.fault in _CPU_BOUND and live.elapsed_s < one.at_s + RESTART_S for one in live.faults):
        return LabPhase.RESTARTING
    if live.faults_active:
        return LabPhase.FAULT
    healed_s = max(fault.healed_s or fault.end_s or 0.0 for fault in live.faults)
    return LabPhase.RECOVERING if live.elapsed_s < healed_s + RECOVERY_S else LabPhase.WATCHING


def room_for(phases: Iterable[LabPhase], cores: float, free_bytes: int, idle_cores: float = 0.0) -> int:
    """Return how many more labs can start beside some others. The first always can."""
    phases = list(phases)
    starting = phases.count(LabPhase.STARTING)
    unreserved = (cores - sum(CORES[phase] for phase in phases)) / CORES[LabPhase.STARTING]
    idle = min((idle_cores - phases.count(LabPhase.RESTARTING)) / START_CORES, cores + 1 - starting)
    return max(int(not phases), min(math.floor(max(unreserved, idle)), free_bytes // LAB_BYTES - starting))


@dataclass(frozen=True, slots=True)
class _Started:
    words: Sequence[str]
    started_s: float


class LocalLabs:
    """An executor whose number of places changes with the phases of its runs, unless ``jobs`` fixes it."""

    def __init__(self, server: ForkServer, jobs: int | None, stores: Path) -> None:
        self._server, self._jobs, self._stores = server, jobs, stores
        self._cores = _capacity.cores()
        self._load = _capacity.LoadMeter(WINDOW_S)
        self._runs: dict[Path, _Started] = {}
        self._cpu_bound: set[str] = set()
        self._has_started = False

    @property
    def places(self) -> int:
        """The runs in progress, and those that may start now."""
        if self._jobs:
            return self._jobs
        phases, idle = list(map(_phase, self._runs)), self._cores - self._load.busy_cores()
        if -math.inf < idle < SATURATED_CORES and len(phases) > self._cores:
            return len(phases)  # the labs need more than is reserved for them
        for folder, run in self._runs.items():
            # A lab that starts now would be at its busiest when such a drill injects its fault.
            needs_core = not self._cpu_bound.isdisjoint(run.words) and not (
                (live := _live(folder)) and live.faults
            )
            idle -= needs_core + (
                time.monotonic() < run.started_s + WINDOW_S
            )  # the second is not measured yet
        return len(phases) + room_for(phases, self._cores, _capacity.free_bytes(), idle)

    def protect(self, drill_file: str) -> None:
        """Keep a core free for the fault of a drill that is about to be run."""
        self._cpu_bound.add(drill_file)

    def phase(self, drill_file: str) -> LabPhase | None:
        """Return the phase of a drill, or None unless it is running."""
        return next((_phase(folder) for folder, run in self._runs.items() if drill_file in run.words), None)

    async def run(self, words: Sequence[str]) -> RunEnd:
        """See Executor. After a run that overload has spoilt, fewer run at once."""
        folder, cores = self._stores / secrets.token_hex(4), self._cores
        self._runs[folder] = _Started(words, time.monotonic())
        try:
            end = await self._server.run(words, folder)
        finally:
            del self._runs[folder]
        self._has_started |= (
            "error" not in end.document
        )  # otherwise the cluster is at fault, and not the load
        if words[0] == "drill" and end.disturbed and self._has_started:
            self._cores = min(self._cores, cores * BACK_OFF)
        return end


@contextlib.asynccontextmanager
async def local_labs(spec: ClusterSpec, jobs: int | None) -> AsyncIterator[Callable[[Path], Executor]]:
    """Yield what makes an executor for a directory of stores. Its fork server warms up meanwhile."""
    model = system(spec.system)._simulated(spec)
    with contextlib.closing(ForkServer([spec.system, model.system])) as server:
        yield partial(LocalLabs, server, jobs)


def _phase(folder: Path) -> LabPhase:
    return phase_of(_live(folder))


def _live(folder: Path) -> Live | None:
    return next(map(read_live, folder.glob("*/")), None)

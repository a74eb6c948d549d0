"""Runs an assessment's drills on this machine. Many labs can wait at once, but only a few can start or recover."""

from __future__ import annotations

import contextlib
import math
import secrets
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from enum import StrEnum
from functools import partial
from pathlib import Path
from typing import Final

from outlast.config import ClusterSpec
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
    LabPhase.STARTING: 1.05,
    LabPhase.RESTARTING: 1.0,
    LabPhase.FAULT: 0.15,
    LabPhase.RECOVERING: 0.35,
    LabPhase.WATCHING: 0.2,
}
"""What is reserved for a lab in each phase."""
RESTART_S: Final = 4.0
"""After a crash, downtime depends on CPU time and not on a timeout. It gets a core to itself for this long."""
RECOVERY_S: Final = 10.0
"""After a fault is healed, a node is busy for about this long. A cluster that takes longer is mostly waiting."""
BACK_OFF: Final = 0.7


def phase_of(live: Live | None) -> LabPhase:
    """Return the phase of a run from what it has published."""
    if live is None or not live.faults:
        return LabPhase.STARTING
    if any(one.fault == "process_kill" and live.elapsed_s < one.at_s + RESTART_S for one in live.faults):
        return LabPhase.RESTARTING
    if live.faults_active:
        return LabPhase.FAULT
    healed_s = max(fault.healed_s or fault.end_s or 0.0 for fault in live.faults)
    return LabPhase.RECOVERING if live.elapsed_s < healed_s + RECOVERY_S else LabPhase.WATCHING


def room_for(phases: Iterable[LabPhase], cores: float, free_bytes: int) -> int:
    """Return how many more labs can start beside some others. The first always can."""
    phases = list(phases)
    by_cpu = math.floor((cores - sum(CORES[phase] for phase in phases)) / CORES[LabPhase.STARTING])
    by_memory = free_bytes // LAB_BYTES - phases.count(LabPhase.STARTING)
    return max(int(not phases), min(by_cpu, by_memory))


class LocalLabs:
    """An executor whose number of places changes with the phases of its runs, unless ``jobs`` fixes it."""

    def __init__(self, server: ForkServer, jobs: int | None, stores: Path) -> None:
        self._server, self._jobs, self._stores = server, jobs, stores
        self._cores = _capacity.cores()
        self._runs: dict[Path, Sequence[str]] = {}

    @property
    def places(self) -> int:
        """The runs in progress, and those that may start now."""
        return self._jobs or len(self._runs) + room_for(
            map(_phase, self._runs), self._cores, _capacity.free_bytes()
        )

    def phase(self, drill_file: str) -> LabPhase | None:
        """Return the phase of a drill, or None unless it is running."""
        return next((_phase(folder) for folder, words in self._runs.items() if drill_file in words), None)

    async def run(self, words: Sequence[str]) -> RunEnd:
        """See Executor. After a run that overload has spoilt, fewer run at once."""
        folder, cores = self._stores / secrets.token_hex(4), self._cores
        self._runs[folder] = words
        try:
            end = await self._server.run(words, folder)
        finally:
            del self._runs[folder]
        if words[0] == "drill" and end.disturbed:
            self._cores = min(self._cores, cores * BACK_OFF)
        return end


@contextlib.asynccontextmanager
async def local_labs(spec: ClusterSpec, jobs: int | None) -> AsyncIterator[Callable[[Path], Executor]]:
    """Yield what makes an executor for a directory of stores. Its fork server warms up meanwhile."""
    model = system(spec.system)._simulated(spec)
    with contextlib.closing(ForkServer([spec.system, model.system])) as server:
        yield partial(LocalLabs, server, jobs)


def _phase(folder: Path) -> LabPhase:
    return phase_of(next(map(read_live, folder.glob("*/")), None))

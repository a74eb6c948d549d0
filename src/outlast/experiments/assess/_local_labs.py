"""Runs an assessment's drills on this machine. Many labs can wait at once, but only a few can start or recover."""

from __future__ import annotations

import asyncio
import contextlib
import math
import secrets
import tempfile
import time
from collections.abc import AsyncIterator, Callable, Hashable, Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import IO, Final

from outlast.config import ClusterSpec
from outlast.experiments.campaigns import _capacity
from outlast.experiments.campaigns._forked_runs import ForkedProcess, ForkServer
from outlast.experiments.campaigns.executor import LAB_BYTES, Executor
from outlast.experiments.campaigns.outcome import RunEnd
from outlast.faults._traits import CPU_BOUND
from outlast.history._connections import CONNECTIONS_FILE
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
    LabPhase.FAULT: 0.12,
    LabPhase.RECOVERING: 0.35,
    LabPhase.WATCHING: 0.16,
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
LABS_PER_CORE: Final = 3
"""A lab of three nodes takes about 1 GB."""
BACK_OFF: Final = 0.7
SPARE_S: Final = 15.0
"""How long a lab that is handed on waits for another drill."""


def phase_of(live: Live | None) -> LabPhase:
    """Return the phase of a run from what it has published."""
    if live is None or not live.faults:  # a load may wait for the manager's loop
        return LabPhase.WATCHING if live and live.phase == "load" else LabPhase.STARTING
    if any(fault.fault in CPU_BOUND and live.elapsed_s < fault.at_s + RESTART_S for fault in live.faults):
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
    by_memory = min(free_bytes // LAB_BYTES - starting, math.floor(LABS_PER_CORE * cores) - len(phases))
    return max(int(not phases), min(math.floor(max(unreserved, idle)), by_memory))


@dataclass(frozen=True, slots=True)
class _Started:
    words: Sequence[str]
    started_s: float


@dataclass(frozen=True, slots=True)
class _SpareLab:
    kind: Hashable
    process: ForkedProcess
    expiry: asyncio.TimerHandle


class LocalLabs:
    """An executor whose number of places changes with the phases of its runs, unless ``jobs`` fixes it."""

    def __init__(self, server: ForkServer, jobs: int | None, stores: Path) -> None:
        self._server, self._jobs, self._stores = server, jobs, stores
        self._cores = _capacity.cores()
        self._load = _capacity.LoadMeter(WINDOW_S)
        self._runs: dict[Path, _Started] = {}
        self._cpu_bound: set[str] = set()
        self._spoilt: set[str] = set()
        self._has_started = False
        self._spares: list[_SpareLab] = []
        self._copies: dict[Hashable, IO[bytes]] = {}
        self._stopping: set[asyncio.Task[None]] = set()

    @property
    def places(self) -> int:
        """The runs in progress, and those that may start now."""
        if self._jobs:
            return self._jobs
        phases, idle = list(map(_phase, self._runs)), self._cores - self._load.busy_cores()
        if -math.inf < idle < SATURATED_CORES and len(phases) > self._cores:
            return len(phases) + len(self._spares)  # the labs need more than is reserved for them
        for folder, run in self._runs.items():
            # A lab that starts now would be at its busiest when such a drill injects its fault.
            needs_core = not self._cpu_bound.isdisjoint(run.words) and not (
                (live := _live(folder)) and live.faults
            )
            idle -= needs_core + (
                time.monotonic() < run.started_s + WINDOW_S
            )  # the second is not measured yet
        room = room_for(phases, self._cores, _capacity.free_bytes(), idle)
        return len(phases) + max(room, len(self._spares))  # a drill on a spare lab needs no start

    def protect(self, drill_file: str) -> None:
        """Keep a core free for the fault of a drill that is about to be run."""
        self._cpu_bound.add(drill_file)

    def phase(self, drill_file: str) -> LabPhase | None:
        """Return the phase of a drill, or None unless it is running."""
        return next((_phase(folder) for folder, run in self._runs.items() if drill_file in run.words), None)

    async def run(self, words: Sequence[str]) -> RunEnd:
        """See Executor."""
        if self._spares:  # this run has taken its place
            self._remove(self._spares[0])
        return await self._run_in(self._fork(), words, None)

    async def run_sharing(self, words: Sequence[str], kind: Hashable, needs_first_primary: bool) -> RunEnd:
        """Run a drill on the lab that another failure has left, or else on one that starts from a copy.

        With one job, neither is used.

        Args:
            kind: Is equal for the drills that need the same lab.
            needs_first_primary: Whether a lab that has failed over is of no use to this drill.
        """
        if self._jobs == 1:
            return await self.run(words)
        fitting = [spare for spare in self._spares if spare.kind == kind]
        if needs_first_primary:
            fitting = [spare for spare in fitting if not spare.process.has_other_primary]
        if fitting:
            spare = max(fitting, key=lambda spare: spare.process.has_other_primary)
            self._spares.remove(spare)
            spare.expiry.cancel()
            process = spare.process
        else:
            if self._spares:
                self._remove(self._spares[0])
            process = self._fork()
        if kind not in self._copies:
            self._copies[kind] = tempfile.TemporaryFile()  # noqa: SIM115 - closed by close
        end = await self._run_in(process, words, self._copies[kind])
        if process.has_lab:
            self._keep(kind, process)
        return end

    async def close(self) -> None:
        """Remove the spare labs and the copies."""
        for copy in self._copies.values():
            copy.close()
        while self._spares:
            self._remove(self._spares[0])
        await asyncio.shield(asyncio.gather(*self._stopping))

    def _fork(self) -> ForkedProcess:
        return self._server.fork(self._stores / secrets.token_hex(4))

    def _keep(self, kind: Hashable, process: ForkedProcess) -> None:
        expiry = asyncio.get_running_loop().call_later(SPARE_S, lambda: self._remove(spare))
        spare: _SpareLab = _SpareLab(kind, process, expiry)
        self._spares.append(spare)

    def _remove(self, spare: _SpareLab) -> None:
        self._spares.remove(spare)
        spare.expiry.cancel()
        task = asyncio.create_task(spare.process.stop())
        self._stopping.add(task)
        task.add_done_callback(self._stopping.discard)

    async def _run_in(self, process: ForkedProcess, words: Sequence[str], copy: IO[bytes] | None) -> RunEnd:
        """After a run that overload has spoilt, fewer run at once until its drill has been repeated."""
        cores = self._cores
        self._runs[process.folder] = _Started(words, time.monotonic())
        try:
            end = await process.run(words, copy)
        finally:
            del self._runs[process.folder]
        if "error" not in end.document:  # until then, an error is the cluster's fault, and not the load's
            self._has_started = True
        if words[0] == "drill" and end.disturbed and self._has_started:
            self._cores = min(self._cores, cores * BACK_OFF)
            self._spoilt.add(words[1])
        elif words[0] == "drill":
            self._spoilt.discard(words[1])
            if not self._spoilt:
                self._cores = _capacity.cores()
        return end


@contextlib.asynccontextmanager
async def local_labs(spec: ClusterSpec, jobs: int | None) -> AsyncIterator[Callable[[Path], Executor]]:
    """Yield what makes an executor for a directory of stores. Its fork server warms up meanwhile."""
    model = system(spec.system)._simulated(spec)
    async with contextlib.AsyncExitStack() as opened:
        server = opened.enter_context(contextlib.closing(ForkServer([spec.system, model.system])))

        def executor_for(stores: Path) -> LocalLabs:
            labs = LocalLabs(server, jobs, stores)
            opened.push_async_callback(labs.close)
            return labs

        yield executor_for


def _phase(folder: Path) -> LabPhase:
    live = _live(folder)
    if live and live.phase == "settling" and any(folder.glob(f"*/{CONNECTIONS_FILE}")):
        return LabPhase.WATCHING  # a program is running, and its steady state is being observed
    return phase_of(live)


def _live(folder: Path) -> Live | None:
    return next(map(read_live, folder.glob("*/")), None)

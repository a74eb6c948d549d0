"""``bench drill``: what one drill costs, beyond the outage that it measures.

The drill is ``outlast drill primary-power-off --profile fast``, run as a user runs it, from the start of the command to
its exit. CPU time is the whole machine's, so keep the machine quiet. Each figure is the median of three runs. If
OUTLAST_BENCH_PEER names another ``outlast`` executable, the two take turns, and their CPU times are compared.
"""

from __future__ import annotations

import contextlib
import json
import os
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import psutil

from benchmarks.assess import OWN_PROGRAM, peer_program
from benchmarks.case import Case
from benchmarks.machine import clocks
from outlast._internal.base.errors import HarnessError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts import state
from outlast._internal.results.history.live import read_live

ARGUMENTS: Final = ("drill", "primary-power-off", "--profile", "fast", "--json")
RUNS: Final = 3
TIMEOUT_S: Final = 180.0
SAMPLE_S: Final = 0.25
OWN_NAMES: Final = ("python", "lab:", "lab-", "host:", "load:")


@dataclass(frozen=True, slots=True)
class DrillCost:
    """The cost of one run.

    Attributes:
        own_s: The CPU time of Outlast's processes.
        waiting_cores: The machine's load until the promotion.
    """

    cpu_s: float
    wall_s: float
    outage_s: float
    own_s: float = 0.0
    waiting_cores: float = 0.0


def cases(runs: int = RUNS) -> list[Case]:
    """Return the cases; about two minutes."""
    peer, costs, peer_cpu_s = peer_program(), [], []
    for _ in range(runs):
        costs.append(_run(OWN_PROGRAM))
        if peer:
            peer_cpu_s.append(_run([peer]).cpu_s)
    cpu_s = statistics.median(cost.cpu_s for cost in costs)
    return [
        Case(
            "total CPU time of the machine", cpu_s, "s", statistics.median(peer_cpu_s) if peer else None, peer
        ),
        Case("Outlast's own share", statistics.median(100 * cost.own_s / cost.cpu_s for cost in costs), "%"),
        Case(
            "waiting for the failover",
            statistics.median(100 * cost.waiting_cores for cost in costs),
            "% of a core",
        ),
        Case(
            "wall time excluding the outage",
            statistics.median(cost.wall_s - cost.outage_s for cost in costs),
            "s",
        ),
        Case("outage", statistics.median(cost.outage_s for cost in costs), "s"),
    ]


def _run(program: Sequence[str]) -> DrillCost:
    """Run the drill once. Raises HarnessError unless it passes, because the cost of a failed run is not comparable."""
    command = [*program, *ARGUMENTS]
    with tempfile.TemporaryDirectory() as runs, tempfile.TemporaryFile() as out:
        others, before = set(psutil.pids()), clocks()
        own_s: dict[int, float] = {}
        waiting: list[tuple[float, float, float]] = []
        with subprocess.Popen(
            command, stdout=out, stderr=subprocess.DEVNULL, env={**os.environ, state.RUNS: runs}
        ) as drill:
            while drill.poll() is None:
                time.sleep(SAMPLE_S)
                own_s.update(_own_processes(others))
                if any(live and live.faults_active for live in map(read_live, Path(runs).glob("*/"))):
                    waiting.append(clocks())
                if time.monotonic() > before[0] + scaled(TIMEOUT_S):
                    drill.kill()
        wall_s, cpu_s = _used(before, clocks())
        if drill.returncode != 0:
            shown = " ".join(ARGUMENTS[:-1])
            raise HarnessError(
                f"the drill exited with status {drill.returncode}", hint=f"run outlast {shown} to see why"
            )
        out.seek(0)
        waited_s, busy_s = _used(waiting[0], waiting[-1])
        return DrillCost(cpu_s, wall_s, json.load(out)["outage_s"], sum(own_s.values()), busy_s / waited_s)


def _used(before: tuple[float, float, float], after: tuple[float, float, float]) -> tuple[float, float]:
    """Return the wall time, and the machine's CPU time without that of this benchmark."""
    wall_s, cpu_s, sampling_s = (now - then for now, then in zip(after, before, strict=True))
    return wall_s, cpu_s - sampling_s


def _own_processes(others: set[int]) -> Iterator[tuple[int, float]]:
    """Yield the CPU time so far of each new Python process that is not Patroni's."""
    for pid in set(psutil.pids()) - others:
        with contextlib.suppress(psutil.Error):
            process = psutil.Process(pid)
            if process.name().startswith(OWN_NAMES) and "multiprocessing" not in " ".join(process.cmdline()):
                yield pid, sum(process.cpu_times()[:2])

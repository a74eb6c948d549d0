"""``bench search``: how many runs a guided search takes to find five defects of the track record, and a random one.

Each figure is the median of ten searches on real clusters. A search is given up after RUNS_MAX runs and then counts as
one more, so a figure above RUNS_MAX is a lower bound, and the ratio can only understate what guidance saves.
"""

from __future__ import annotations

import asyncio
import itertools
import os
import random
import statistics
import sys
import tempfile
from dataclasses import dataclass, replace
from pathlib import Path

from benchmarks.case import Case
from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ClusterError
from outlast._internal.experiments.campaigns.executor import Executor, LocalExecutor, together
from outlast._internal.experiments.campaigns.search import Explorer, FaultSpace, ScheduleSearch
from outlast._internal.lab.clusters.lifecycle import dry_lab

SEARCHES = 10
RUNS_MAX = 3
JOBS_PER_CORE = 3
RATE_PER_S = 20.0
RECOVERY_S = {"pgpool": 15.0}
"""A limit on the wait for recovery, because a cluster with two primaries never recovers."""
SETTINGS = {
    "patroni": ("profile=fast",),
    "repmgr": ("profile=fast",),
    "pgpool": ("profile=fast", "pgpool.failover_command=promote-only"),
    "pg_auto_failover": ("services=[]",),
}


@dataclass(frozen=True, slots=True)
class Defect:
    """A case of the track record. It counts as found by any schedule under which that check fails."""

    name: str
    system: str
    check: str


DEFECTS = (
    Defect("async-partition", "patroni", "lost_writes"),
    Defect("patroni-without-watchdog", "patroni", "split_brain"),
    Defect("repmgr-cut-off-primary", "repmgr", "split_brain"),
    Defect("pgpool-two-primaries", "pgpool", "split_brain"),
    Defect("pg-auto-failover-cut-off-primary", "pg_auto_failover", "lost_writes"),
)


def cases() -> list[Case]:
    """Return the cases; about 140 runs, each reported on stderr."""
    with tempfile.TemporaryDirectory() as folder:
        runs = asyncio.run(_measure(Path(folder)))

    def case(name: str, *defects: Defect) -> Case:
        guided, blind = (
            statistics.median(
                sum(runs[defect, seed, guided] for defect in defects) for seed in range(SEARCHES)
            )
            for guided in (True, False)
        )
        return Case(name, guided, "runs", blind, "--strategy random")

    return [*(case(defect.name, defect) for defect in DEFECTS), case("all five defects", *DEFECTS)]


async def _measure(folder: Path) -> dict[tuple[Defect, int, bool], int]:
    """Return the run that found each defect, by seed and by whether the search was guided."""
    executor = LocalExecutor(JOBS_PER_CORE * len(os.sched_getaffinity(0)), folder)
    spaces, runs = {}, {}
    for system, settings in SETTINGS.items():
        spec = load_cluster(system, ["sync=off", "dataset=null", "ports={}", *settings])
        async with dry_lab(spec) as cluster:
            space = FaultSpace.of(cluster)
        light = replace(space.workload, rate_per_s=RATE_PER_S)
        spaces[system] = replace(space, workload=light, recovery_s=RECOVERY_S.get(system, space.recovery_s))
    searches = itertools.product(range(SEARCHES), (False, True), SETTINGS)

    async def work() -> None:
        for seed, guided, system in searches:
            name = f"{system}-{'guided' if guided else 'random'}-{seed}"
            explorer = Explorer(spaces[system], random.Random(name), guided=guided)
            for defect, run in (await _search(explorer, executor, folder / name, seed)).items():
                runs[defect, seed, guided] = run
                print(f"{name}: {defect.name}: {run}", file=sys.stderr)

    await together(work() for _ in range(executor.places))
    return runs


async def _search(explorer: Explorer, executor: Executor, folder: Path, seed: int) -> dict[Defect, int]:
    """Search, one run at a time, until all defects of a system are found. Runs that prove nothing are not counted."""
    folder.mkdir()
    search = ScheduleSearch(
        explorer, executor, folder, lambda text: print(f"{folder.name}: {text}", file=sys.stderr)
    )
    first = {defect: RUNS_MAX + 1 for defect in DEFECTS if defect.system == explorer.space.spec.system}
    for number in range(1, 3 * RUNS_MAX):
        await search.step(number, 100 * seed + number)
        counted = search.passed + search.failed
        for defect in first:
            if any(defect.check in signature for signature in search.failures):
                first[defect] = min(first[defect], counted)
        if counted == RUNS_MAX or max(first.values()) <= RUNS_MAX:
            return first
    raise ClusterError(f"most runs of {folder.name} were inconclusive", hint="run this on a quiet machine")

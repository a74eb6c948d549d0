"""``bench campaign``: the drills an hour in parallel and in sequence, and whether parallel runs change the results.

The drill is ``primary-power-off --profile fast`` on Patroni. Processor time is the whole machine's, so keep it quiet.
"""

from __future__ import annotations

import asyncio
import os
import statistics
import tempfile
import time
from dataclasses import dataclass, replace
from pathlib import Path

from scipy.stats import ks_2samp

from benchmarks import failover
from benchmarks.case import Case
from benchmarks.machine import clocks
from outlast._internal.base.config import load_drill
from outlast._internal.experiments.campaigns.campaign import Campaign, Until
from outlast._internal.experiments.campaigns.workers import WorkerExecutor, runs_per_core
from outlast._internal.results.history.campaigns import CampaignPlan, CampaignRun, CampaignStore
from outlast._internal.results.report.campaign_report import campaign_report

PLAN = CampaignPlan("bench", ((),), ("drill", "primary-power-off", "--profile", "fast"), 1, "", "", "")
SINGLES = 3
RUNS_PER_CORE = 10
TARGET_S = 8.7
PEER = "sequential runs"


@dataclass(frozen=True, slots=True)
class Series:
    """A series of runs, and the seconds per run: wall time, the machine's CPU time and the campaign's own CPU time."""

    runs: list[CampaignRun]
    wall_s: float
    machine_s: float
    engine_s: float

    @property
    def outages(self) -> list[float]:
        """The outages of the runs, in seconds."""
        return [run.outage_s for run in self.runs if run.outage_s is not None]

    @property
    def passed(self) -> float:
        """The percentage of runs that passed on the first attempt."""
        return 100 * statistics.mean(run.verdict == "pass" and run.tries == 1 for run in self.runs)


def cases() -> list[Case]:
    """Return these cases and those of ``bench failover``. It takes under six minutes."""
    runs = RUNS_PER_CORE * len(os.sched_getaffinity(0))
    alone = asyncio.run(_series(1, SINGLES, reuse_labs=False))
    many = asyncio.run(_series(None, runs, reuse_labs=True))
    rows = [replace(many.runs[number % len(many.runs)], number=number) for number in range(10_000)]
    began = time.monotonic()
    campaign_report(CampaignStore(Path(), PLAN, rows))
    summary_s = time.monotonic() - began
    return [
        Case(f"{runs} runs, reusing labs", 3600 / many.wall_s, "drills/h", 3600 / alone.wall_s, PEER),
        Case("wall time per run", many.wall_s, "s", TARGET_S, "target"),
        Case("passed", many.passed, "%", alone.passed, PEER),
        Case("median outage", statistics.median(many.outages), "s", statistics.median(alone.outages), PEER),
        Case(
            "outage distributions, Kolmogorov-Smirnov test",
            float(ks_2samp(many.outages, alone.outages).pvalue),
            "p",
        ),
        Case("CPU time per drill", many.machine_s, "s", alone.machine_s, PEER),
        Case("engine overhead", 100 * alone.engine_s / alone.wall_s, "%"),
        Case("summary of 10,000 rows", summary_s, "s"),
        *failover.cases(),
    ]


async def _series(jobs: int | None, runs: int, *, reuse_labs: bool) -> Series:
    """Run a campaign as the command does. ``jobs=None`` selects the default."""
    with tempfile.TemporaryDirectory() as folder:
        store, before = CampaignStore.create(Path(folder), replace(PLAN, reuse_labs=reuse_labs)), clocks()
        executor = WorkerExecutor(jobs, store.stores, runs_per_core([load_drill(PLAN.command[1])]))
        try:
            await Campaign(store, executor, Until(runs), lambda _text: None).run()
        finally:
            await executor.close()
        return Series(store.runs, *((now - then) / runs for now, then in zip(clocks(), before, strict=True)))

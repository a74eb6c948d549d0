"""``bench failover``: what one fast-forwarded failover costs on a reused lab, with its reset, checks and store.

The drill is ``primary-power-off --profile fast --fast-forward``. CPU time is the whole machine's, so keep it quiet.
"""

from __future__ import annotations

import asyncio
import statistics
import tempfile
from pathlib import Path

from benchmarks.case import Case
from benchmarks.machine import clocks
from outlast._internal.base.errors import HarnessError
from outlast._internal.experiments.campaigns.workers import WorkerExecutor

ARGUMENTS = ("drill", "primary-power-off", "--profile", "fast", "--fast-forward")
RUNS = 3


def cases() -> list[Case]:
    """Return the cases, each the median of RUNS runs; under a minute."""
    with tempfile.TemporaryDirectory() as folder:
        wall_s, cpu_s, outage_s = map(statistics.median, zip(*asyncio.run(_costs(Path(folder))), strict=True))
    return [
        Case("fast-forward on a reused lab, CPU time", cpu_s, "s", 5.0, "target"),
        Case("fast-forward on a reused lab, wall time", wall_s, "s", 12.0, "target"),
        Case("fast-forward, outage", outage_s, "s"),
    ]


async def _costs(folder: Path) -> list[tuple[float, float, float]]:
    """Return the wall time, CPU time and outage of each run after the one that brings the lab up."""
    executor, costs = WorkerExecutor(1, folder), []
    try:
        for seed in range(RUNS + 1):
            before = clocks()
            end = await executor.run_reusing_lab([*ARGUMENTS, "--seed", str(seed)])
            after = clocks()
            if end.code != 0 or end.on_reused_lab != (seed > 0):
                raise HarnessError(
                    f"run {seed} exited with status {end.code} (on a reused lab: {end.on_reused_lab})"
                )
            costs.append((after[0] - before[0], after[1] - before[1], end.document["outage_s"]))
    finally:
        await executor.close()
    return costs[1:]

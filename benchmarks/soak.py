"""``bench soak``: what a soak costs, and whether its processes grow over time.

One soak of three nodes runs at twenty times the normal rate of writes, validations and failovers, so five minutes
stand for 100. Growth is reported per 10,000 batches of writes. A day has about 170,000 batches.
"""

from __future__ import annotations

import asyncio
import tempfile
from pathlib import Path
from resource import RUSAGE_SELF, getrusage
from typing import Any

import numpy as np

from benchmarks.case import Case
from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import HarnessError
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.postgres.soak.log_files import SoakLogs
from outlast._internal.postgres.soak.plan import SoakTimes
from outlast._internal.postgres.soak.runner import Director
from outlast._internal.postgres.workloads.soak_rows import BATCH_ROWS, INSERT
from outlast._internal.results.history.op import Outcome

PACE = 20.0
BATCHES = 10_000
MIB_KIB = 1024


def cases(seconds: float = 300.0) -> list[Case]:
    """Return the growth per 10,000 batches and the peak in MiB, and the clients' CPU use in percent of a core."""
    return asyncio.run(_measure(seconds))


async def _measure(seconds: float) -> list[Case]:
    times = SoakTimes(seconds, 300 / PACE, 60 / PACE, PACE)
    spec = load_cluster("patroni", ["profile=fast", "ports={}"])
    with tempfile.TemporaryDirectory() as logs:
        name = lifecycle.free_name("bench")
        async with lifecycle.temporary(spec, name, lambda _words: None, keep=False) as up:
            with SoakLogs(Path(logs), len(spec.nodes), lambda _words: None) as diary:
                request = RunRequest(seed=1, replay="outlast bench soak")
                outcome = await Director(up.cluster, times, diary, lambda _words: None, request).run()
    ops = outcome.history.ops
    batches = int(np.sum(ops.f_is(INSERT) & ops.outcome_is(Outcome.OK))) / BATCH_ROWS
    if not batches:
        raise HarnessError("no write was acknowledged, so the cost per write cannot be measured")
    soak: Any = outcome.document.notes["soak"]
    cost = soak["cost"]
    hours = seconds / 3600
    found = [Case("batches written", batches, "batches")]
    for group in ("tool", "writer", "readers"):
        slope = cost["memory"][group]["slope_mib_per_h"]
        if slope is None:
            raise HarnessError(f"the run was too short to measure the memory growth of {group}")
        found.append(
            Case(f"memory growth of {group}", slope * hours / batches * BATCHES, "MiB per 10,000 batches")
        )
    found.append(
        Case(f"writer and readers at {PACE:g} times the normal rate", 100 * cost["cpu_share"], "% of a core")
    )
    peak_mib = getrusage(RUSAGE_SELF).ru_maxrss / MIB_KIB
    return [*found, Case("peak memory of Outlast, including the checks", peak_mib, "MiB")]

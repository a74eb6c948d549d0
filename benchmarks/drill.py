"""``bench drill``: what one drill costs, beyond the outage that it measures.

The drill is ``outlast drill primary-power-off --profile fast``, run as a user runs it, from the start of the command to
its exit. CPU time is the whole machine's, so keep the machine quiet. Each figure is the median of three runs.
"""

from __future__ import annotations

import json
import shutil
import statistics
import subprocess
import sys
from dataclasses import dataclass
from typing import Final

from benchmarks.case import Case
from benchmarks.machine import clocks
from outlast.errors import HarnessError
from outlast.pace import scaled

ARGUMENTS: Final = ("drill", "primary-power-off", "--profile", "fast", "--json")
RUNS: Final = 3
TIMEOUT_S: Final = 180.0


@dataclass(frozen=True, slots=True)
class DrillCost:
    """One run, in seconds."""

    cpu_s: float
    wall_s: float
    outage_s: float


def cases(runs: int = RUNS) -> list[Case]:
    """Return the cases; about two minutes."""
    costs = [_run() for _ in range(runs)]
    return [
        Case("total CPU time of the machine", statistics.median(cost.cpu_s for cost in costs), "s"),
        Case(
            "wall time excluding the outage",
            statistics.median(cost.wall_s - cost.outage_s for cost in costs),
            "s",
        ),
        Case("outage", statistics.median(cost.outage_s for cost in costs), "s"),
    ]


def _run() -> DrillCost:
    """Run the drill once. Raises HarnessError unless it passes: the cost of another run would mean nothing."""
    command = [sys.executable, "-c", "from outlast.cli.main import main; main()", *ARGUMENTS]
    before = clocks()
    done = subprocess.run(command, capture_output=True, text=True, timeout=scaled(TIMEOUT_S), check=False)
    wall_s, cpu_s, _own_s = (now - then for now, then in zip(clocks(), before, strict=True))
    if done.returncode != 0:
        shown = " ".join(ARGUMENTS[:-1])
        raise HarnessError(
            f"the drill exited with status {done.returncode}", hint=f"run outlast {shown} to see why"
        )
    report = json.loads(done.stdout)
    shutil.rmtree(report["store"])
    return DrillCost(cpu_s, wall_s, report["outage_s"])

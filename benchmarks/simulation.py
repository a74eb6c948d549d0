"""``bench simulation``: random scenarios in a CPU second, beside real drills on the same cluster.

Both sides run the same random scenarios on ``patroni --profile fast --set sync=quorum``. The simulation's time is that
of this process and its children, with the start of the simulator and the reduction of findings. A real drill's is the
whole machine's, so keep the machine quiet.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

from benchmarks.case import Case
from benchmarks.machine import clocks
from outlast._internal.base.config import ClusterSpec, load_cluster, to_document
from outlast._internal.base.config.writing import written_drill
from outlast._internal.base.errors import HarnessError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.experiments.simulated.batch import SimulationBatch, run_batch, simulation
from outlast._internal.experiments.simulated.findings import scenario_drill
from outlast._internal.lab.hosts.state import RUNS

SETTINGS: Final = ("ports={}", "profile=fast", "sync=quorum")
SCENARIOS: Final = 1000
DRILLS: Final = 3
TIMEOUT_S: Final = 600.0


def cases(scenarios: int = SCENARIOS, drills: int = DRILLS) -> list[Case]:
    """Return the cases; about four minutes."""
    spec = load_cluster("patroni", SETTINGS)
    before_s = sum(os.times()[:4])
    result = run_batch(SimulationBatch(cluster=to_document(spec), scenarios=scenarios))
    simulated = result.scenarios / (sum(os.times()[:4]) - before_s)
    if result.errors:
        raise HarnessError(
            f"the simulation failed on seed {result.errors[0].seed}: {result.errors[0].message}"
        )
    return [
        Case("random scenarios", simulated, "per CPU s", drills / _real_cpu_s(spec, drills), "real drills")
    ]


def _real_cpu_s(spec: ClusterSpec, drills: int) -> float:
    """Run the first scenarios on real labs, and return their CPU time. Raises HarnessError if one cannot be run."""
    with simulation(spec) as (_simulator, space):
        texts = [written_drill(scenario_drill(space, space.draw(seed)), spec) for seed in range(drills)]
    before_s = clocks()[1]
    for seed, text in enumerate(texts):
        with tempfile.TemporaryDirectory() as folder:
            (file := Path(folder, "scenario.yaml")).write_text(text)
            done = subprocess.run(
                [sys.executable, "-m", "outlast._internal.frontends.cli.main", "drill", str(file), "--json"],
                capture_output=True,
                env={**os.environ, RUNS: folder},
                timeout=scaled(TIMEOUT_S),
                check=False,
            )
        if error := json.loads(done.stdout).get("error"):
            raise HarnessError(f"the drill of scenario {seed} did not run: {error['message']}")
    return clocks()[1] - before_s

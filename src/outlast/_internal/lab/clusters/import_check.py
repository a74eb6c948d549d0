"""Checks that the Python libraries that a drill needs can be imported on this machine."""

from __future__ import annotations

import subprocess
import sys
from typing import Final

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.clusters.diagnosis import CheckState, Diagnosis

LIBRARIES_CHECK: Final = "libraries"
_TIMEOUT_S: Final = 30.0
_DRILL_MODULES: Final = (
    "outlast._internal.frontends.cli.experiments.drills, outlast._internal.drill.run.drill, "
    "outlast._internal.drill.workloads.worker"
)


def try_libraries() -> list[Diagnosis]:
    """Import a drill's modules in a subprocess, because a broken extension module can crash the interpreter."""
    command = [sys.executable, "-P", "-c", f"import {_DRILL_MODULES}"]
    try:
        done = subprocess.run(
            command, capture_output=True, text=True, timeout=scaled(_TIMEOUT_S), check=False
        )
    except subprocess.TimeoutExpired:
        problem = f"still loading after {scaled(_TIMEOUT_S):.0f} s"
    else:
        if done.returncode == 0:
            return [
                Diagnosis(
                    LIBRARIES_CHECK, CheckState.OK, "the Python libraries that drills need can be imported"
                )
            ]
        problem = (done.stderr.strip().splitlines() or [f"exit status {done.returncode}"])[-1]
    remedy = "run pip check to find conflicting versions, or install Outlast into a new virtual environment"
    return [
        Diagnosis(
            LIBRARIES_CHECK,
            CheckState.BAD,
            f"cannot import the Python libraries that drills need: {problem}",
            remedy,
        )
    ]

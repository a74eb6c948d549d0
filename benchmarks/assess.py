"""``bench assess``: the standard failures of ``sound_cluster``, side by side and one after another.

The files run as written, without the simulation. Memory is the largest drop in the machine's available memory, so keep
the machine quiet. Set OUTLAST_BENCH_ROUNDS for another number of assessments than three.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Any, Final

import psutil

from benchmarks.case import Case
from benchmarks.machine import clocks
from outlast.errors import HarnessError
from outlast.history.live import read_live
from outlast.hosts.state import RUNS

FILES: Final = Path(__file__).with_name("sound_cluster")
SERIAL: Final = "--jobs 1"
SKIPPED: Final = ("dcs-host-power-off", "client-without-timeouts", "second-failover", "sync-standby-stalls")
"""The benchmark keeps to ten failures, so that its figures compare between releases."""


@dataclass(frozen=True, slots=True)
class Measured:
    """One assessment. verdicts and outages_s: by failure."""

    wall_s: float
    first_s: float
    cpu_s: float
    memory_gb: float
    invalid: int
    verdicts: dict[str, object]
    outages_s: dict[str, float]


def cases() -> list[Case]:
    """Return the cases; about twenty minutes."""
    serial = _assess(*SERIAL.split())
    rounds = [_assess() for _ in range(int(os.environ.get("OUTLAST_BENCH_ROUNDS", "3")))]

    def compared(case: str, field: str, unit: str) -> Case:
        return Case(case, median(getattr(one, field) for one in rounds), unit, getattr(serial, field), SERIAL)

    def furthest(name: str) -> Case:
        usual_s = serial.outages_s[name]
        outages_s = [one.outages_s[name] for one in rounds if name in one.outages_s]
        furthest_s = max(outages_s, key=lambda outage_s: abs(outage_s - usual_s))
        return Case(f"downtime of {name}, furthest from serial", furthest_s, "s", usual_s, SERIAL)

    differing = sum(
        one.verdicts.get(name) != verdict for one in rounds for name, verdict in serial.verdicts.items()
    )
    return [
        compared(f"{len(serial.verdicts)} standard failures", "wall_s", "s"),
        compared("first result", "first_s", "s"),
        compared("total CPU time of the machine", "cpu_s", "s"),
        compared("memory", "memory_gb", "GB"),
        Case("invalid runs", sum(one.invalid for one in rounds), "runs", serial.invalid, SERIAL),
        Case("verdicts that differ from serial", differing, "runs"),
        *(furthest(name) for name in serial.outages_s if any(name in one.outages_s for one in rounds)),
    ]


def _assess(*options: str) -> Measured:
    words = [
        "-q",
        "assess",
        str(FILES),
        "--no-simulate",
        "--budget",
        "20m",
        "--seed",
        "1",
        "--json",
        *(f"--skip={name}" for name in SKIPPED),
        *options,
    ]
    with tempfile.TemporaryDirectory() as runs, tempfile.TemporaryFile() as out:

        def verdicts() -> list[str]:
            return [
                live.verdict
                for live in map(read_live, Path(runs).glob("*/runs/*/*/"))
                if live and live.verdict
            ]

        before, available, first_s = clocks(), [psutil.virtual_memory().available], 0.0
        command = [sys.executable, "-m", "outlast.cli.main", *words]
        with subprocess.Popen(command, stdout=out, env={**os.environ, RUNS: runs}) as process:
            while process.poll() is None:  # its budget bounds the wait
                time.sleep(0.5)
                available.append(psutil.virtual_memory().available)
                first_s = first_s or (time.monotonic() - before[0] if verdicts() else 0.0)
        wall_s, cpu_s, own_s = (now - then for now, then in zip(clocks(), before, strict=True))
        if process.returncode not in (0, 1, 2):
            raise HarnessError(
                f"the assessment exited with status {process.returncode}",
                hint=f"run outlast assess {FILES} to see why",
            )
        for run in Path(runs).glob("*/runs/*/*/"):
            if (live := read_live(run)) and live.verdict == "invalid":  # its store is about to go
                subprocess.run([*command[:3], "report", str(run)], stdout=sys.stderr, check=False, timeout=60)
        out.seek(0)
        tested: list[dict[str, Any]] = json.load(out)["tested"]
        return Measured(
            wall_s,
            first_s,
            cpu_s - own_s,
            (available[0] - min(available)) / 1e9,
            verdicts().count("invalid"),
            {one["name"]: (one["meets_rpo"], one["meets_rto"], bool(one["two_writers_s"])) for one in tested},
            {one["name"]: one["outage_s"] for one in tested if one["outage_s"] is not None},
        )

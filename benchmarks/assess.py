"""``bench assess``: the standard failures of ``sound_cluster``, side by side and one after another.

The files run as written, without the simulation. CPU time is the whole machine's, and memory is the largest drop in its
available memory, so keep the machine quiet. These variables change what is run:

    OUTLAST_BENCH_ROUNDS   the number of assessments, of which the median is reported; three by default
    OUTLAST_BENCH_PEER     another ``outlast`` executable, such as an earlier release, to compare with
    OUTLAST_BENCH_SERIAL   0 leaves out the assessment with ``--jobs 1``, which takes a minute for each failure
    OUTLAST_BENCH_ONLY     the names of the failures to run, with commas; not with a peer
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Any, Final

import psutil

from benchmarks.case import Case
from benchmarks.machine import clocks
from outlast._internal.base.errors import ConfigError, HarnessError
from outlast._internal.lab.hosts.state import RUNS
from outlast._internal.results.history.live import Live, read_live

FILES: Final = Path(__file__).with_name("sound_cluster")
SERIAL: Final = "--jobs 1"
PEER: Final = "OUTLAST_BENCH_PEER"
ONLY: Final = "OUTLAST_BENCH_ONLY"
ROUNDS: Final = "OUTLAST_BENCH_ROUNDS"
OWN_PROGRAM: Final = (sys.executable, "-m", "outlast._internal.frontends.cli.main")
FIGURES: Final = (
    ("wall time for each failure", "wall_each_s", "s"),
    ("CPU time for each failure", "cpu_each_s", "s"),
    ("wall time", "wall_s", "s"),
    ("first result", "first_s", "s"),
    ("peak memory", "memory_gb", "GB"),
    ("runs", "runs", "runs"),
    ("labs", "labs", "labs"),
    ("invalid runs", "invalid", "runs"),
)


@dataclass(frozen=True, slots=True)
class Measured:
    """The measurements of one assessment. ``verdicts`` and ``outages_s`` are keyed by failure."""

    wall_s: float
    first_s: float
    cpu_s: float
    memory_gb: float
    runs: int
    labs: int
    invalid: int
    verdicts: dict[str, object]
    outages_s: dict[str, float]

    @property
    def wall_each_s(self) -> float:
        return self.wall_s / len(self.verdicts)

    @property
    def cpu_each_s(self) -> float:
        return self.cpu_s / len(self.verdicts)


def cases() -> list[Case]:
    """Return the cases. Raises ConfigError for a variable that cannot be used."""
    rounds, peer = os.environ.get(ROUNDS, "3"), peer_program()
    if not rounds.isdecimal() or int(rounds) < 1:
        raise ConfigError("must be a positive number", key=ROUNDS)
    options = [f"--only={only}"] if (only := os.environ.get(ONLY)) else []
    if peer and options:
        raise ConfigError(f"cannot be combined with {PEER}, which may lack --only", key=ONLY)
    whole, theirs = [], []
    for _ in range(int(rounds)):  # in turn, so that a change in the machine's speed affects both
        whole.append(_assess(OWN_PROGRAM, *options))
        if peer:
            theirs.append(_assess([peer]))
    found = list(_against_peer(whole, theirs, peer)) if peer else []
    if os.environ.get("OUTLAST_BENCH_SERIAL") != "0":
        found += _against_serial(whole, options)
    return found or list(_compared(whole, [], None))


def peer_program() -> str | None:
    """Return the ``outlast`` executable to compare with, if there is one. Raises ConfigError."""
    peer = os.environ.get(PEER)
    if peer and shutil.which(peer) is None:
        raise ConfigError(f"{peer} is not an executable", key=PEER)
    return peer


def _against_peer(whole: Sequence[Measured], theirs: Sequence[Measured], peer: str) -> Iterator[Case]:
    """Compare the full lists of failures. If ours is longer, also compare on the peer's, which may cost more each."""
    yield from _compared(whole, theirs, f"{peer}, {len(theirs[0].verdicts)} failures")
    common = [name for name in whole[0].verdicts if name in theirs[0].verdicts]
    if 0 < len(common) < len(whole[0].verdicts):
        same = [_assess(OWN_PROGRAM, *(f"--only={name}" for name in common)) for _ in whole]
        yield from _compared(same, theirs, f"{peer}, {len(theirs[0].verdicts)} failures")


def _against_serial(rounds: Sequence[Measured], options: Sequence[str]) -> Iterator[Case]:
    serial = _assess(OWN_PROGRAM, *options, *SERIAL.split())
    yield from _compared(rounds, [serial], SERIAL)
    differing = [
        name
        for measured in rounds
        for name in serial.verdicts | measured.verdicts
        if measured.verdicts.get(name) != serial.verdicts.get(name)
    ]
    yield Case("verdicts that differ from serial", len(differing), "runs")
    for name in dict.fromkeys(differing):
        yield Case(f"verdicts of {name} that differ from serial", differing.count(name), "runs")
    for name, usual_s in serial.outages_s.items():
        if outages_s := [measured.outages_s[name] for measured in rounds if name in measured.outages_s]:
            furthest_s = max(outages_s, key=lambda outage_s: abs(outage_s - usual_s))
            yield Case(f"downtime of {name}, furthest from serial", furthest_s, "s", usual_s, SERIAL)


def _compared(ours: Sequence[Measured], theirs: Sequence[Measured], peer_name: str | None) -> Iterator[Case]:
    for title, field, unit in FIGURES:
        own = median(getattr(measured, field) for measured in ours)
        peer = median(getattr(measured, field) for measured in theirs) if theirs else None
        yield Case(f"{len(ours[0].verdicts)} failures: {title}", own, unit, peer, peer_name)


def _assess(program: Sequence[str], *options: str) -> Measured:
    words = ["-q", "assess", str(FILES), "--no-simulate", "--budget=60m", "--seed=1", "--json", *options]
    print(f"running {' '.join([program[0], 'assess', *options])[:100]}", file=sys.stderr)
    with tempfile.TemporaryDirectory() as runs, tempfile.TemporaryFile() as out:
        before, available, first_s = clocks(), [psutil.virtual_memory().available], 0.0
        with subprocess.Popen([*program, *words], stdout=out, env={**os.environ, RUNS: runs}) as process:
            while process.poll() is None:  # its budget bounds the wait
                time.sleep(0.5)
                available.append(psutil.virtual_memory().available)
                if not first_s and _ended_runs(runs):
                    first_s = time.monotonic() - before[0]
        wall_s, cpu_s, own_s = (now - then for now, then in zip(clocks(), before, strict=True))
        if process.returncode not in (0, 1, 2):
            raise HarnessError(
                f"the assessment exited with status {process.returncode}",
                hint=f"run {' '.join(program)} assess {FILES} to see why",
            )
        ended = _ended_runs(runs)
        invalid = [run for run, live in ended.items() if live.verdict == "invalid"]
        # The cluster is sound, so print the reports of surprises before the stored runs are deleted.
        for run in (*invalid, *(run for run, live in ended.items() if live.verdict == "fail")):
            subprocess.run([*program, "report", str(run)], stdout=sys.stderr, check=False, timeout=60)
        out.seek(0)
        tested: list[dict[str, Any]] = json.load(out)["tested"]
        if not tested:
            raise HarnessError(f"{' '.join(program)} tested no failure")
        return Measured(
            wall_s,
            first_s,
            cpu_s - own_s,
            (available[0] - min(available)) / 1e9,
            len(ended),
            len({live.lab for live in ended.values()}),
            len(invalid),
            {row["name"]: _verdict(row) for row in tested},
            {row["name"]: row["outage_s"] for row in tested if row["outage_s"] is not None},
        )


def _verdict(row: dict[str, Any]) -> object:
    """Return a failure's verdict. The JSON of an older peer lacks the last two fields."""
    kinds = (*row.get("fails_with", ()), *row.get("accepted_kinds", ()))
    return row["meets_rpo"], row["meets_rto"], bool(row["two_writers_s"]), frozenset(kinds)


def _ended_runs(runs: str) -> dict[Path, Live]:
    lives = {run: read_live(run) for run in Path(runs).glob("*/runs/*/*/")}
    return {run: live for run, live in lives.items() if live and live.verdict}

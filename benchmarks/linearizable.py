"""``bench linearizable``: long histories, histories of many clients, and a comparison with Porcupine.

Reading is left out on both sides; ``bench check`` measures the whole command. PORCUPINE names a checkout of Porcupine,
for its histories; without it those cases are left out. The peer is Porcupine's test program, which you build yourself:
PORCUPINE_TEST names it, or it is ``porcupine.test`` in the checkout or on PATH. It runs on one core, as Outlast does.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from functools import partial
from pathlib import Path

from benchmarks.case import Case
from benchmarks.checking import best_s, with_peak
from outlast._internal.base.errors import UnavailableError
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.checkers.judge import judge
from outlast._internal.results.history.formats import MODEL_OF, read_history
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import Ops
from outlast._internal.testing.simulated_history import distinct_history, register_history
from outlast._internal.testing.simulated_objects import concurrent_history

N = 100_000
_PROGRAM = "porcupine.test"
_CROWDS = (  # model, ops, clients, share of crashed ops
    ("register", 10_000, 100, 0.0),
    ("cas-register", 1_000, 20, 0.1),
    ("multi-register", 1_000, 20, 0.0),
    ("set", 1_000, 30, 0.0),
    ("counter", 1_000, 30, 0.0),
    ("queue", 1_000, 30, 0.0),
    ("queue", 1_000, 30, 0.1),
)


def cases() -> list[Case]:
    """Return the cases. About half a minute. Raises UnavailableError when Porcupine is named and cannot be run."""
    if os.environ.get("PORCUPINE_TEST") and not os.environ.get("PORCUPINE"):
        raise UnavailableError(
            "PORCUPINE_TEST requires Porcupine's test histories",
            hint="set PORCUPINE to a checkout of Porcupine",
        )
    found = _porcupine(Path(os.environ["PORCUPINE"])) if os.environ.get("PORCUPINE") else []
    found += [
        Case("register-100k", N / _seconds(register_history(N), "register"), "ops/s"),
        Case("register-100k-distinct", N / _seconds(register_history(N, values=N), "register"), "ops/s"),
        Case(
            "register-100k-invalid",
            _seconds(register_history(N, stale_at=N // 2), "register", Verdict.FAIL),
            "s",
        ),
    ]
    for model, n, clients, crashed in _CROWDS:
        ops = concurrent_history(model, n, processes=clients, crash_share=crashed)
        found.append(
            Case(f"{model}-{clients}-clients{'-crashed' if crashed else ''}", _seconds(ops, model), "s")
        )
    for model in ("register", "queue"):
        seconds, peak = with_peak(partial(_million_s, model))
        found += [
            Case(f"{model}-1m-unique", seconds, "s"),
            Case(f"{model}-1m-unique-memory", peak / 2**20, "MiB"),
        ]
    return found


def _seconds(ops: Ops, model: str, expected: Verdict = Verdict.PASS, rounds: int = 3) -> float:
    return best_s(partial(judge, History(ops), model), expected, rounds)


def _million_s(model: str) -> float:
    return _seconds(distinct_history(model, 1_000_000), model, rounds=1)


def _porcupine(source: Path) -> list[Case]:
    """Return the total times for Porcupine's etcd logs, for its kv histories of 50 clients, and for both."""
    tests = source / "porcupine_test.go"
    if not tests.is_file():
        raise UnavailableError(
            f"{tests} is missing", hint="set PORCUPINE to a checkout of anishathalye/porcupine"
        )
    logs = re.findall(r"benchJepsen\(b, (\d+), (\w+)\)", tests.read_text())
    groups = {
        "porcupine-etcd": (
            "EtcdJepsen",
            {f"jepsen/etcd_{int(log):03}.log": ok == "true" for log, ok in logs},
        ),
        "porcupine-kv": ("Kv50Clients", {"kv/c50-ok.txt": True, "kv/c50-bad.txt": False}),
    }
    program = _program(source)
    peer = "porcupine" if program else None
    found = []
    for name, (benchmarks, files) in groups.items():
        ours = sum(
            _seconds(
                read_history(source / "test_data" / file, name).ops,
                MODEL_OF[name],
                Verdict("pass" if ok else "fail"),
            )
            for file, ok in files.items()
        )
        found.append(Case(name, ours, "s", _peer_s(program, source, benchmarks) if program else None, peer))
    theirs = sum(case.peer or 0 for case in found) or None
    return [Case("porcupine", sum(case.ours for case in found), "s", theirs, peer), *found]


def _program(source: Path) -> Path | None:
    """Return Porcupine's test program, None if there is none. Raises UnavailableError if the one named is missing."""
    named = os.environ.get("PORCUPINE_TEST")
    found = (
        shutil.which(named) if named else shutil.which(source.absolute() / _PROGRAM) or shutil.which(_PROGRAM)
    )
    if named and not found:
        raise UnavailableError(f"PORCUPINE_TEST: {named} is not an executable")
    if not found:
        sys.stderr.write(
            f"{_PROGRAM} was not found in {source} or on PATH, so results are not compared with Porcupine.\n"
        )
    return Path(found).absolute() if found else None


def _peer_s(program: Path, source: Path, benchmarks: str) -> float:
    """Return the sum of the best of three times of each of these Go benchmarks, in seconds."""
    options = {"run": "^$", "bench": benchmarks, "benchtime": "1x", "count": "3", "cpu": "1"}
    command = [str(program), *(f"-test.{name}={value}" for name, value in options.items())]
    done = subprocess.run(command, cwd=source, capture_output=True, text=True, timeout=600, check=False)
    if done.returncode or "ns/op" not in done.stdout:
        raise UnavailableError(
            f"{program} did not run {benchmarks}: {(done.stderr or done.stdout).strip()[-300:]}"
        )
    best: dict[str, float] = {}
    for name, ns in re.findall(r"(Benchmark\w+)\s+\d+\s+([\d.]+) ns/op", done.stdout):
        best[name] = min(best.get(name, float("inf")), float(ns) / 1e9)
    return sum(best.values())

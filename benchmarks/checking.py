"""Helpers that measure a checker's time and memory."""

from __future__ import annotations

import multiprocessing
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

from outlast._internal.results.checkers.base import Finding, Verdict


def best_s(
    check: Callable[[], Iterable[Finding]], expected: Verdict = Verdict.PASS, rounds: int = 3
) -> float:
    """Return the best time of several rounds, in seconds. Raises AssertionError for an unexpected verdict."""
    times = []
    for _ in range(rounds):
        start = time.perf_counter()
        findings = list(check())
        times.append(time.perf_counter() - start)
        for finding in findings:
            if finding.verdict is not expected:
                raise AssertionError(
                    f"expected the verdict {expected}, got {finding.verdict}: {finding.summary}"
                )
    return min(times)


def with_peak(measure: Callable[[], float]) -> tuple[float, int]:
    """Run a measurement in a new process; return its result and the peak resident bytes, the history included."""
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        return pool.submit(measure).result(), pool.submit(proc_bytes, "self/status", "VmHWM").result()


def proc_bytes(file: str, field: str) -> int:
    """Return a size that a file under /proc gives in kB."""
    return int(Path("/proc", file).read_text().partition(f"{field}:")[2].split()[0]) * 1024

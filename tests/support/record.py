"""Sums up the pytest sessions of one ``make test`` or ``make test-all``: the skipped tests and the slowest ones.

As a pytest plugin, it appends to the file that ``OUTLAST_TESTS_LOG`` names. As a program, it prints a summary of
that file. With ``--lacking``, it lists the tests that were skipped for a missing program instead.
"""

from __future__ import annotations

import json
import os
import sys
from collections import defaultdict
from collections.abc import Generator
from pathlib import Path

import pytest
from _pytest.terminal import TerminalReporter
from skips import COMPLETE, LACKING, reason_of

LOG = "OUTLAST_TESTS_LOG"
LONGEST = 20


def _fail_if_lacking(report: pytest.TestReport | pytest.CollectReport) -> None:
    """In a run that must be complete, fail a test that was skipped for something that the Makefile installs."""
    if report.skipped and os.environ.get(COMPLETE) and reason_of(report).startswith(LACKING):
        report.outcome = "failed"
        report.longrepr = f"this run must be complete, and here is {reason_of(report)}"


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    _fail_if_lacking(report)
    return report


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report() -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    report = yield
    _fail_if_lacking(report)
    return report


def pytest_terminal_summary(terminalreporter: TerminalReporter) -> None:
    """Append what this session skipped and how long each of its tests took, set-up and tear-down included."""
    path = os.environ.get(LOG)
    if not path or hasattr(terminalreporter.config, "workerinput"):  # xdist's controller has all reports
        return
    took: defaultdict[str, float] = defaultdict(float)
    skipped = {}
    for reports in terminalreporter.stats.values():
        for report in reports:
            if isinstance(report, pytest.TestReport):
                took[_name(report)] += report.duration
            if isinstance(report, pytest.TestReport | pytest.CollectReport) and report.skipped:
                skipped[_name(report)] = reason_of(report)
    with Path(path).open("a") as file:
        file.write(json.dumps({"took_s": took, "skipped": skipped}) + "\n")


def _name(report: pytest.TestReport | pytest.CollectReport) -> str:
    """Return a test's name without the group suffix that xdist adds."""
    return report.nodeid.partition("@tests/")[0]


def _read(path: Path) -> tuple[dict[str, float], dict[str, str]]:
    """Return how long each test took, and why each skipped test was skipped. A test's last session counts."""
    took: dict[str, float] = {}
    skipped: dict[str, str] = {}
    for line in path.read_text().splitlines():
        session = json.loads(line)
        took |= session["took_s"]
        skipped = {test: reason for test, reason in skipped.items() if test not in session["took_s"]}
        skipped |= session["skipped"]
    return took, skipped


def lacking(path: Path) -> list[str]:
    """Return the tests that were skipped for lack of something that ``make systems`` or root provides."""
    _, skipped = _read(path)
    return [test for test, reason in skipped.items() if reason.startswith(LACKING)]


def summary(path: Path) -> str:
    """Return a text summary of the recorded sessions."""
    took, reasons = _read(path)
    skipped: defaultdict[str, list[str]] = defaultdict(list)
    for test, reason in reasons.items():
        skipped[reason].append(test)
    lines = [f"== {len(took)} tests; the longest:"]
    longest = sorted(took.items(), key=lambda item: -item[1])[:LONGEST]
    lines += [f"{seconds:7.1f} s  {test}" for test, seconds in longest]
    lines.append(f"== {sum(map(len, skipped.values()))} skipped:")
    lines += [f"{len(tests):4} x  {reason} ({tests[0]})" for reason, tests in sorted(skipped.items())]
    return "\n".join(lines)


if __name__ == "__main__":
    log = Path(sys.argv[-1])
    print("\n".join(lacking(log)) if "--lacking" in sys.argv else summary(log))

"""Formats runs in the Test Anything Protocol, with a test point for each check. Source: testanything.org, TAP 13."""

from __future__ import annotations

from collections.abc import Sequence

from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.report.run_report import RunReport
from outlast._internal.results.report.suite_report import CodeCheckReport


def tap(runs: Sequence[RunReport | CodeCheckReport]) -> str:
    """Return runs as one TAP stream. Unknown and invalid checks are ``not ok``, so that CI does not pass them."""
    points = [(run, check) for run in runs for check in run.checks]
    lines = ["TAP version 13", f"1..{len(points)}"]
    for number, (run, check) in enumerate(points, start=1):
        name = " ".join(f"{run.drill}: {check.name}".replace("#", r"\#").split())
        if not check.judged:
            lines.append(f"ok {number} - {name} # SKIP {' '.join(check.summary.split())}")
        elif check.verdict is Verdict.PASS:
            lines.append(f"ok {number} - {name}")
        else:
            why = f"{check.verdict}: {check.summary}\nstore: {run.store}"
            lines += [f"not ok {number} - {name}", *(f"# {line}" for line in why.splitlines())]
    return "\n".join(lines)

"""Compares the report of a drill, an assessment or a pytest run with what is expected of it."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Any, Literal
from xml.etree import ElementTree

from outlast._internal.base.config.loader import DRILLS
from outlast._internal.frontends.cli.tools.catalogue import leading_comment

Status = Literal["passed", "failed", "invalid", "skipped"]
Outcome = tuple[Status, str]
Report = dict[str, Any]

_DECLARATION = re.compile(
    r"Expected verdict: (?:pass|fail \((?P<checks>[a-z_, ]+)\)(?P<race>, or pass if it misses the race)?)\."
)


@dataclass(frozen=True)
class Declaration:
    """A drill's expected verdict on its default cluster.

    Attributes:
        checks: At least one of these fails, and no other check may. Empty for a drill that passes.
        is_race: The failure depends on a race, so a run may also pass.
    """

    checks: frozenset[str] = frozenset()
    is_race: bool = False


def declaration(drill: str) -> Declaration:
    """Read the expected verdict from the header of a shipped drill. Raises ValueError if it has none."""
    found = _DECLARATION.search(leading_comment(DRILLS[drill]))
    if found is None:
        raise ValueError(
            f"{DRILLS[drill]}: add '# Expected verdict: pass.' to the header; "
            "the other forms are 'fail (a or b).' and 'fail (a or b), or pass if it misses the race.'"
        )
    checks = re.split(", | or ", found["checks"]) if found["checks"] else ()
    return Declaration(frozenset(checks), bool(found["race"]))


def judge_test(report: Report, declared: Declaration | None) -> Outcome:
    """Judge a drill or a test of a suite. A suite tolerates known weaknesses, so a declaration can be stricter."""
    if report["verdict"] == "skipped":
        return "skipped", report["reason"]
    run = report.get("run", report)
    detail = _problems(report) or _problems(run)
    failed = {check["name"] for check in run["checks"] if check["verdict"] == "fail"}
    if report["verdict"] == "fail":
        return "failed", detail
    if report["verdict"] != "pass":
        return "invalid", detail
    if declared and failed - declared.checks:
        return "failed", f"the drill does not declare this failure: {detail}"
    expected = (report.get("expected") or {}).get("checks", ())
    if any(one["verdict"] not in ("pass", "fail") and one["name"] not in expected for one in run["checks"]):
        return "invalid", detail
    if declared and declared.checks and not failed:
        if declared.is_race:
            return "passed", "this run missed the race"
        busy = (report.get("lateness") or {}).get("too_busy")
        missed = "the drill passed, but declares that it fails"
        return ("invalid", f"{busy}: {missed}") if busy else ("failed", missed)
    return "passed", f"failed as expected: {', '.join(sorted(failed))}" if failed else ""


def _problems(report: Report) -> str:
    checks = (check for check in report["checks"] if check["verdict"] != "pass")
    return "; ".join(f"{check['name']} {check['verdict']}: {check['summary']}" for check in checks)


def judge_alerts(report: Report) -> Outcome:
    """Judge the alerts drill, which passes even if it had to skip some alerts."""
    if report["verdict"] != "pass":
        return "failed" if report["verdict"] == "fail" else "invalid", f"verdict: {report['verdict']}"
    skipped = "; ".join(f"{row['alert']}: {row['skipped']}" for row in report["alerts"] if row["skipped"])
    return "skipped" if skipped else "passed", skipped


def judge_assessment(report: Report) -> Outcome:
    """Judge the assessment of an asynchronous cluster: it must find the data loss and test a fix that prevents it."""
    if report["ended"] != "complete" or report["verdict"] == "unknown":
        return "invalid", f"verdict: {report['verdict']}, ended: {report['ended']}"
    kinds = {finding["kind"] for finding in report["findings"] if finding["status"] == "confirmed"}
    if report["verdict"] != "fail" or "lost_writes" not in kinds:
        return "failed", "it did not find that asynchronous replication loses writes"
    remedies = [one["remedy"] for one in report["findings"] if one["kind"] == "lost_writes"]
    if not any(remedy and remedy["verified"] for remedy in remedies):
        return "failed", "it verified no fix for the data loss"
    return "passed", f"{len(report['tested'])} failures tested; found {', '.join(sorted(kinds))}"


def judge_pytest(junit: str, exit_code: int) -> Outcome:
    """Judge a pytest run, which exits with 0 even if its test was skipped."""
    root = ElementTree.fromstring(junit)
    if exit_code:
        problems = (*root.iter("failure"), *root.iter("error"))
        messages = [one.get("message", "") for one in problems] or [f"exit code {exit_code}"]
        is_overload = all(message.startswith("manual.OverloadError:") for message in messages)
        return "invalid" if is_overload else "failed", "; ".join(messages)
    skipped = root.find(".//skipped")
    return ("passed", "") if skipped is None else ("skipped", skipped.get("message", ""))

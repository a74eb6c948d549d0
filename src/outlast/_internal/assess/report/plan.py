"""Prints an assessment's plan on a terminal: the failures that it would test."""

from __future__ import annotations

from collections.abc import Sequence

from rich.console import Console

from outlast._internal.assess.report.columns import add_columns
from outlast._internal.assess.report.with_fix import AFTER_HEALING
from outlast._internal.assess.report.wording import count, elapsed, sentence
from outlast._internal.results.history.assessment import UntestedItem
from outlast._internal.results.history.assessment_plan import AssessmentPlan, PlannedFailure
from outlast._internal.results.report.lines import WIDTH_MAX, Lines, Span


def print_plan(console: Console, plan: AssessmentPlan) -> None:
    """Print each failure with its limit and expected time, and what would not be tested."""
    out = Lines(console)
    out.width = min(out.width, WIDTH_MAX)
    total = elapsed(sum(failure.expected_s for failure in plan.failures))
    pace = (
        f"{plan.place}, one at a time, in about {total}"
        if plan.place
        else f"in about {total} if run one at a time"
    )
    out.prose(f"This would test {count(len(plan.failures), 'failure')}, {pace}.", "bold")
    out.prose(plan.cluster, "dim")
    out.line()
    header = [(text, "bold") for text in ("Name", "Failure", "Limit", "Takes")]
    add_columns(out, [header, *map(_row, plan.failures)], wrapped=1)
    if any(failure.after_healing for failure in plan.failures):
        out.prose(AFTER_HEALING, "dim", ("* ", "dim"))
    out.prose(plan.caveat, "yellow")
    _add_untested(out, "Excluded, so the result cannot be a pass", plan.excluded)
    _add_untested(out, "Not tested", plan.not_tested)
    out.print()


def _add_untested(out: Lines, heading: str, items: Sequence[UntestedItem]) -> None:
    """Add a list of untested items, grouped by the reason why they are not tested."""
    if items:
        out.heading(heading)
    for reason in dict.fromkeys(item.reason for item in items):
        subjects = "; ".join(item.what for item in items if item.reason == reason)
        out.prose(sentence(f"{subjects}: {reason}"), lead=("   - ", "dim"))


def _row(failure: PlannedFailure) -> list[Span]:
    title = failure.title
    if failure.accepted:
        title += " (accepted)"
    elif failure.downtime_accepted:
        title += " (downtime accepted)"
    elif failure.remaining_risk:
        title += f" (a remaining risk: {failure.remaining_risk})"
    limit = f"{failure.limit_s:g} s*" if failure.after_healing else f"{failure.limit_s:g} s"
    return [(failure.name, ""), (title, ""), (limit, ""), (f"{failure.expected_s:.0f} s", "")]

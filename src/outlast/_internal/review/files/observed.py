"""Reviews what ``outlast collect`` observed on the user's running hosts."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Final

from outlast._internal.deployment.facts.model import FACTS_FILE, unobserved_line
from outlast._internal.deployment.hosts import Stack
from outlast._internal.results.history.review import ReviewItem

if TYPE_CHECKING:
    from outlast._internal.deployment.facts.problem import FactProblem

COLLECT_AGAIN: Final = " Then collect again."


def observed_problems(stack: Stack) -> list[FactProblem]:
    """Return the problems of the real hosts, which are none if those were not observed."""
    if stack.observed is None:
        return []
    # Imported here, because it loads the whole review.
    from outlast._internal.deployment.facts.checks import problems_of

    return problems_of(stack.observed.hosts)


def review_item(problem: FactProblem, source: str) -> ReviewItem:
    """Return a problem as a finding of the review. ``source`` takes the place of a file's name."""
    return ReviewItem(
        file=source,
        line=None,
        severity=problem.severity,
        summary=problem.text("summary"),
        consequence=problem.text("consequence"),
        correction=problem.text("correction"),
        cost=problem.text("cost"),
        rule=problem.rule,
    )


def review_facts(stack: Stack) -> Iterator[ReviewItem]:
    """Yield review findings for the problems observed on the real hosts. Editing the copied files cannot fix these."""
    for problem in observed_problems(stack):
        item = review_item(problem, str(Path(stack.origin, FACTS_FILE)))
        yield replace(item, correction=item.correction + COLLECT_AGAIN * problem.is_error)
    if stack.observed and (subjects := unobserved(stack)):
        yield ReviewItem(
            file=str(Path(stack.origin, FACTS_FILE)),
            line=None,
            severity="note",
            summary=f"Not observed: {subjects}",
            rule="not-observed",
        )


def unobserved(stack: Stack) -> str:
    """Describe what was not observed on the user's real hosts, or return "" if everything was."""
    if stack.observed is None:
        return "the running hosts, with their services, permissions, firewalls and role settings"
    subjects = {host.name: ["the running host"] for host in stack.hosts}
    return unobserved_line(subjects | {host.name: host.unobserved for host in stack.observed.hosts})

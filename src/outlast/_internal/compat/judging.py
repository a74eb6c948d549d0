"""The functions with which earlier releases judged a list of ``FailureCase`` objects, and scheduled their runs."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Literal

from outlast._internal.assess.cases import Confirmed, FailureCase, Proof
from outlast._internal.assess.fix import FixSearch
from outlast._internal.assess.judge import is_tested, standard_cases, unaccepted_findings
from outlast._internal.assess.reading.shown_run import ShownRun
from outlast._internal.assess.repeats import PendingTrial
from outlast._internal.assess.result import list_findings, recommend_change
from outlast._internal.assess.schedule import Estimates, choose_run, list_wanted_runs
from outlast._internal.assess.timeline import list_events
from outlast._internal.assess.trials import Trial
from outlast._internal.lab.interfaces.assessment import Remedy
from outlast._internal.results.history.assessment import AssessedFinding, TimelineEvent, TriedRemedy
from outlast._internal.results.report.findings import CheckResult

Document = Mapping[str, Any]


def verdict_of(cases: Sequence[FailureCase], *, is_partial: bool) -> Literal["pass", "fail", "unknown"]:
    """Return the verdict of the runs alone. With ``is_partial``, it cannot be ``pass``."""
    if unaccepted_findings(cases):
        return "fail"
    standard = standard_cases(cases)
    has_evidence = any(run.is_evidence for case in standard for run in case.first.outcomes)
    return "pass" if has_evidence and not is_partial and all(map(is_tested, standard)) else "unknown"


def findings_of(cases: Sequence[FailureCase], seed: int) -> tuple[AssessedFinding, ...]:
    return list_findings(cases, FixSearch(cases).propose(), seed)


def recommendation_of(cases: Sequence[FailureCase]) -> TriedRemedy | None:
    return recommend_change(cases, FixSearch(cases).propose())


def wishes(cases: Sequence[FailureCase]) -> Iterator[PendingTrial]:
    """Yield the wanted runs, without the tour's detours, which a caller of this function cannot make."""
    return (pending for pending in list_wanted_runs(cases, FixSearch(cases)) if not pending.detour)


def next_trial(
    cases: Sequence[FailureCase], estimates: Estimates, left_s: float, places: int
) -> Trial | None:
    pending = choose_run(cases, wishes(cases), estimates, left_s, places)
    return pending.trial if pending else None


def timeline_of(report: Document, check: Document) -> tuple[TimelineEvent, ...]:
    return list_events(ShownRun.from_document(report), CheckResult.from_document(check))


def combination(groups: Sequence[Sequence[Confirmed]]) -> tuple[Remedy, list[Confirmed]] | None:
    """Merge the verified remedies into one change, and return it with the findings that it must remove.

    Return None if no remedy is verified. If two remedies set the same key, use the value from the remedy that more
    findings list as a candidate.
    """
    leads = [group[0] for group in groups if not group[0].is_accepted]
    chosen = [
        (lead, tried[0]) for lead in leads if (tried := lead.remedy()) and tried[1].proof is Proof.VERIFIED
    ]
    if not chosen:
        return None
    offered = [[candidate.settings for candidate in lead.candidates()] for lead, _ in chosen]
    remedies = sorted(
        (remedy for _, remedy in chosen),
        key=lambda remedy: -sum(remedy.settings in candidates for candidates in offered),
    )
    settings: dict[str, object] = {}
    costs: dict[str, None] = {}
    for remedy in remedies:
        if remedy.settings.keys() - settings.keys():
            settings |= {key: value for key, value in remedy.settings.items() if key not in settings}
            costs[remedy.cost] = None
    return Remedy(settings, " ".join(costs)), [lead for lead, _ in chosen]

"""Sorts, numbers and labels an assessment's findings for the report."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from outlast._internal.assess.report.duties import without_duty_reasons
from outlast._internal.assess.report.labels import (
    FINDING_TITLES,
    NOT_COUNTED,
    VERIFIED_ON_SELECTION,
    has_fix_passed_selection,
    is_simulated,
    proof_text,
)
from outlast._internal.assess.report.shared_causes import group_by_cause, merge
from outlast._internal.assess.report.wording import count, seconds, sentence
from outlast._internal.results.history.assessment import AssessedFinding, Assessment, FindingKind, TriedRemedy
from outlast._internal.results.report.advice import without_repeats


@dataclass(frozen=True, slots=True)
class FindingEntry:
    """A finding as the report shows it.

    Attributes:
        status: A phrase that states whether the finding is confirmed, and by how many runs.
        marks: The finding's labels. There is at most one of "accepted", "remaining risk", "not counted" and
            "proposed by the simulation", each a reason why the finding does not fail the assessment. That the
            settings allow it on purpose may be added.
        same_fix_as: The number of an earlier finding with the same fix, or None. The fix's cost and diff are
            then not repeated.
        is_recommended: Whether this finding's fix is included in the one overall change that the assessment
            recommends.
        is_recommendation: Whether the recommended change is exactly this finding's fix. The diff is then
            shown under the recommended change.
        advice: The advice for the user's program, without the parts that an earlier finding shows.
        summary: The summary, without the reasons that the matrix of duties shows.
        has_passed_selection: Whether the tests that ``--only`` selects have passed with the recommended change.
    """

    number: int
    finding: AssessedFinding
    title: str
    status: str
    marks: tuple[str, ...]
    fails: bool
    same_fix_as: int | None
    is_recommended: bool
    is_recommendation: bool
    advice: str = ""
    summary: str = ""
    has_passed_selection: bool = False

    @property
    def proof(self) -> str:
        """A phrase that states whether the finding's fix is verified.

        A fix that is only a part of the recommended change was verified with the other parts, not by itself.
        """
        remedy = self.finding.remedy
        if remedy is None or not remedy.verified:
            return (
                VERIFIED_ON_SELECTION if self.is_recommended and self.has_passed_selection else "NOT verified"
            )
        is_part = self.is_recommended and bool(remedy.settings) and not self.is_recommendation
        return (
            "verified with the rest of the change"
            if is_part and not remedy.settings_only
            else proof_text(remedy)
        )


def fails(finding: AssessedFinding) -> bool:
    """Return whether a finding fails the assessment."""
    return finding.status == "confirmed" and not finding.accepted


def is_intended_wait(finding: AssessedFinding) -> bool:
    """Return whether a finding is an outage that the configuration causes on purpose."""
    return finding.by_design and finding.kind in (FindingKind.NO_FAILOVER, FindingKind.SLOW_RECOVERY)


def _title(finding: AssessedFinding) -> str:
    if is_intended_wait(finding):
        return "Writes wait for a standby"
    if finding.kind is FindingKind.SLOW_RECOVERY and not finding.outage_ended:
        return "No recovery within the limit"
    return FINDING_TITLES[finding.kind]


def _distinct_titles(groups: Sequence[Sequence[AssessedFinding]], assessment: Assessment) -> list[str]:
    """Return each group's harms as a title. Titles that would be the same also name their test."""
    titles = []
    for group in groups:
        first, *others = dict.fromkeys(map(_title, group))
        titles.append("; ".join([first, *(title[0].lower() + title[1:] for title in others)]))
    names = {failure.title: failure.name for failure in assessment.tested}
    return [
        f"{title} ({names[lead.failure]})" if titles.count(title) > 1 and lead.failure in names else title
        for title, (lead, *_) in zip(titles, groups, strict=True)
    ]


def _why_expected(finding: AssessedFinding) -> str:
    if finding.kind is FindingKind.LOST_WRITES and "asynchronous" in finding.cause:
        return "expected with asynchronous replication"
    return "expected with these settings"


def by_kind(findings: Iterable[AssessedFinding]) -> tuple[AssessedFinding, ...]:
    """Sort the findings: failing, then accepted, then unconfirmed. Within each group, the most severe kind is first.

    This is the order of the JSON document.
    """
    kinds = list(FindingKind)

    def rank(finding: AssessedFinding) -> tuple[bool, bool, int]:
        return finding.status != "confirmed", finding.accepted, kinds.index(finding.kind)

    return tuple(sorted(findings, key=rank))


def by_severity(findings: Iterable[AssessedFinding]) -> tuple[AssessedFinding, ...]:
    """Sort the findings as ``by_kind`` does. Of one kind, the largest loss or the longest downtime comes first."""

    def size(finding: AssessedFinding) -> float:
        return (finding.acked_lost if finding.kind is FindingKind.LOST_WRITES else finding.outage_s) or 0

    return by_kind(sorted(findings, key=size, reverse=True))


def by_cause(findings: Iterable[AssessedFinding]) -> tuple[AssessedFinding, ...]:
    """Return the findings by severity, with those that have one cause merged."""
    return tuple(map(merge, group_by_cause(by_severity(findings))))


def finding_entries(assessment: Assessment, *, merges: bool = True) -> list[FindingEntry]:
    """Return the findings by severity, numbered from 1. With ``merges``, those with one cause are one entry."""
    recommended = assessment.recommendation.settings if assessment.recommendation else {}
    ordered = by_severity(assessment.findings)
    groups = group_by_cause(ordered) if merges else [[finding] for finding in ordered]
    findings = list(map(merge, groups))
    titles = _distinct_titles(groups, assessment)
    fixes = [finding.remedy.settings if finding.remedy else {} for finding in findings]
    advice = list(without_repeats(finding.no_remedy for finding in findings))
    entries = []
    for number, (finding, fix) in enumerate(zip(findings, fixes, strict=True), 1):
        first = fixes.index(fix) + 1
        marks = {
            _why_accepted(finding, assessment): finding.accepted,
            _why_expected(finding): finding.by_design,
            "caused by the cluster": finding.caused_by_cluster,
        }
        entries.append(
            FindingEntry(
                number=number,
                finding=finding,
                title=titles[number - 1],
                status=_status(finding),
                marks=tuple(mark for mark, applies in marks.items() if applies),
                fails=fails(finding),
                same_fix_as=first if fix and first < number else None,
                is_recommended=bool(fix or (finding.remedy and finding.remedy.corrects_review))
                and fix.items() <= recommended.items(),
                is_recommendation=bool(fix) and fix == recommended,
                advice=advice[number - 1],
                summary=without_duty_reasons(finding.summary, assessment.coverage),
                has_passed_selection=has_fix_passed_selection(assessment),
            )
        )
    return entries


def _why_accepted(finding: AssessedFinding, assessment: Assessment) -> str:
    if finding.excuse:
        return NOT_COUNTED
    if is_simulated(finding, assessment):
        return "proposed by the simulation"
    return "remaining risk" if finding.remaining_risk else "accepted"


def _status(finding: AssessedFinding) -> str:
    runs = count(finding.runs, "real run")
    if finding.status == "confirmed":
        return "confirmed in " + (f"{finding.failed:,} of {runs}" if finding.runs > 1 else "a real run")
    return f"suspected, not confirmed in {runs}" if finding.runs else "suspected, simulated only"


def rerun_result(remedy: TriedRemedy) -> str:
    """Return the result of rerunning the drill with a fix, or the reason why it was not rerun."""
    if remedy.result:
        return sentence(remedy.result)
    measured = [] if remedy.acked_lost is None else [f"{count(remedy.acked_lost, 'write')} lost"]
    measured += [] if remedy.outage_s is None else [f"downtime {seconds(remedy.outage_s)}"]
    return f"With this change: {', '.join(measured)}." if measured else ""

"""The words with which every report of an assessment opens: what broke, how badly, and whether a fix is verified."""

from __future__ import annotations

import re
import textwrap
from dataclasses import dataclass
from typing import Final, Literal

from outlast._internal.assess.report.exceptions import listed_failures
from outlast._internal.assess.report.findings import by_cause, by_severity, fails, is_intended_wait
from outlast._internal.assess.report.labels import (
    VERIFIED_ON_SELECTION,
    has_fix_passed_selection,
    proof_text,
    tested_failures_passed,
)
from outlast._internal.assess.report.open_differences import list_named
from outlast._internal.assess.report.rollout_result import (
    describe_rollout,
    find_failed_step,
    is_about_rollout,
    selects_only_rollout,
)
from outlast._internal.assess.report.summary import (
    blocked_result,
    count_exceptions,
    overall_result,
)
from outlast._internal.assess.report.wording import count, listed, seconds, sentence
from outlast._internal.assess.timeline import find_switchover_target
from outlast._internal.deployment.titles import program_title
from outlast._internal.results.history.assessment import AssessedFinding, Assessment, FindingKind, TriedRemedy
from outlast._internal.results.history.coverage import NO_BACKUP, HostDuty
from outlast._internal.results.history.duties import TAKES_OVER

_PROBLEMS: Final = {
    "address-not-held": "did not take the virtual address",
    "address-kept": "kept the virtual address",
    "down": "was not running",
    "misrouted": "did not lead to the primary",
    "not-repointed": "did not lead to the new primary",
    "not-started": "did not start at boot",
    "reaches-standby": "sent writes to a standby",
    "fails": "let no client through",
    "old-connections": "kept its connections to the old primary",
    "commit-waits": "made commits wait for a standby",
    "read-only": "was read-only",
}
_PART: Final = "part of your program"
_CLAUSE_CHARS_MAX: Final = 140
_SENTENCE_END: Final = re.compile(r"(?<=[.!?]) (?=[\w`\"])")


@dataclass(frozen=True, slots=True)
class FixStatus:
    """How far a fix has got. ``title`` is a few words, and ``detail`` is a sentence or ""."""

    state: Literal["verified", "partial", "none"]
    title: str
    detail: str = ""


def worst_finding(assessment: Assessment) -> AssessedFinding | None:
    """Return the most severe of the findings that fail the assessment."""
    return next(filter(fails, by_severity(assessment.findings)), None)


def headline(assessment: Assessment) -> str:
    """Return one sentence on the worst finding, or else on the result as a whole."""
    if finding := worst_finding(assessment):
        return describe_finding(finding, assessment)
    rollout = assessment.rollout
    if rollout and rollout.obstacle:
        return describe_rollout(assessment)
    errors = [item for item in assessment.review if item.severity == "error"]
    if errors and assessment.verdict == "fail":
        subject = "The cluster's files have" if assessment.program else "Your files have"
        return sentence(
            f"{subject} {count(len(errors), 'error')}{', such as' if errors[1:] else ''}: {errors[0].summary}"
        )
    if rollout and rollout.not_rehearsed:
        return overall_result(assessment)
    result = blocked_result(assessment) if list_named(assessment) else overall_result(assessment)
    if selects_only_rollout(assessment) and not tested_failures_passed(assessment):
        return f"{describe_rollout(assessment)} {result}"
    return result


def describe_finding(finding: AssessedFinding, assessment: Assessment) -> str:
    """Return one sentence with the failure, the hop that broke if probes found it, and the harm."""
    if finding.kind is FindingKind.STEP_FAILED:
        return (
            describe_rollout(assessment)
            if find_failed_step(assessment.rollout)
            else sentence(finding.summary)
        )
    trigger, harm = _describe_trigger(finding, assessment), _describe_harm(finding, assessment)
    if finding.summary.startswith(f"{NO_BACKUP}: "):  # no restore began
        trigger = f"{NO_BACKUP.capitalize()}:"
        harm = _first_clause(finding.summary.removeprefix(f"{NO_BACKUP}: "))
    is_outage = finding.kind in (FindingKind.SLOW_RECOVERY, FindingKind.NO_FAILOVER)
    if is_outage and (problem := describe_problem(finding)):
        harm = f"{name_hop(finding)} {problem}, so {_describe_downtime(finding)}"
    frequency = f", in {finding.failed} of {finding.runs} runs" if finding.failed < finding.runs else ""
    return sentence(f"{trigger} {harm}{frequency}")


def name_hop(finding: AssessedFinding) -> str:
    return f"{program_title(finding.stuck_program)} on {finding.stuck_host}"


def describe_problem(finding: AssessedFinding) -> str:
    """Return what probes found wrong with the stuck hop, as a predicate, or ""."""
    if not finding.stuck_program or is_intended_wait(finding):
        return ""
    return _PROBLEMS.get(finding.stuck_problem, "")


def _list_takeovers(finding: AssessedFinding, assessment: Assessment) -> list[HostDuty]:
    """Return the takeovers that a finding's step of the tour decided."""
    steps = [failure.name for failure in assessment.tested if failure.title == finding.failure]
    return [cell for cell in assessment.coverage if cell.task == TAKES_OVER and cell.step in steps]


def _describe_trigger(finding: AssessedFinding, assessment: Assessment) -> str:
    if finding.kind is FindingKind.NO_RESTORE:  # its test's title says that a backup is restored
        return "The restore failed:"
    takeovers = _list_takeovers(finding, assessment)
    # A step begins with a switchover to the node that it is going to lose, and may get no further.
    if takeovers and (node := find_switchover_target(finding.timeline)):
        return f"After a switchover to {node},"
    if len(takeovers) == 1 and takeovers[0].state == "proved" and not takeovers[0].label:
        return f"After a failover to {takeovers[0].host},"
    # The title of a tour's step goes on with what should happen.
    return f"{finding.failure.partition('; ')[0].removesuffix('.')}:"


def _describe_harm(finding: AssessedFinding, assessment: Assessment) -> str:
    kind = finding.kind
    if is_intended_wait(finding):
        return "writes stopped until a repair, as your settings demand"
    is_programs = bool(assessment.program) and not finding.caused_by_cluster
    if kind is FindingKind.LOST_WRITES and finding.acked_lost:
        if is_programs:
            return f"your program lost {count(finding.acked_lost, 'write')} that it had acknowledged"
        return f"{count(finding.acked_lost, 'committed write')} {'was' if finding.acked_lost == 1 else 'were'} lost"
    if kind is FindingKind.NO_FAILOVER:
        failed = [cell for cell in _list_takeovers(finding, assessment) if cell.state == "failed"]
        unpromoted = [
            cell.host for cell in failed if cell.downtime_s is None
        ]  # the others took over too late
        what = f"{listed(unpromoted)} did not take over" if unpromoted else "no standby took over in time"
        return f"{what}, and {_describe_downtime(finding)}"
    if is_programs and finding.outage_s is not None:
        subject = _PART if _PART in finding.summary.lower() else "your program"
        if not finding.outage_ended:
            return f"{subject} failed, and had not recovered after {seconds(finding.outage_s)}"
        if kind is FindingKind.SLOW_RECOVERY:
            return f"{subject} was down for {seconds(finding.outage_s)}"
    if kind is FindingKind.SLOW_RECOVERY and finding.outage_s is not None:
        return _describe_downtime(finding)
    return _first_clause(finding.summary) if finding.summary else kind.value


def _first_clause(text: str) -> str:
    """Return a text's first sentence, in a form that fits into a headline."""
    clause = _shortened(split_sentences(text)[0].removesuffix("."))
    is_plain_word = clause.partition(" ")[0] in ("A", "An", "The", "Two", "Your", "Writes", "Clients")
    return clause[0].lower() + clause[1:] if is_plain_word else clause


def _shortened(sentence: str) -> str:
    """Return as many of a sentence's last clauses as fit in a headline. The earlier ones only lead up to the harm."""
    sentence = sentence.partition("; overload does not explain")[0]
    while len(sentence) > _CLAUSE_CHARS_MAX and "; " in sentence:
        sentence = sentence.partition("; ")[2].removeprefix("last seen: ")
    return textwrap.shorten(sentence, _CLAUSE_CHARS_MAX, placeholder=" …")


def _describe_downtime(finding: AssessedFinding) -> str:
    if finding.outage_s is None:
        return "all writes stopped"
    return f"all writes stopped for {'' if finding.outage_ended else 'more than '}{seconds(finding.outage_s)}"


def list_causes(finding: AssessedFinding) -> list[str]:
    """Return the sentences that explain a finding. A program's own error is in the summary."""
    sentences = split_sentences(finding.cause)
    if finding.kind is FindingKind.PROGRAM_ERROR or not sentences:
        return [*split_sentences(finding.summary), *sentences]
    return sentences


def split_sentences(text: str) -> list[str]:
    return _SENTENCE_END.split(sentence(text)) if text.strip() else []


def without_sentences_of(text: str, other: str) -> str:
    """Return a text without the sentences that another already has."""
    return " ".join(part for part in split_sentences(text) if part.removesuffix(".") not in other)


def count_results(assessment: Assessment) -> str:
    """Return how many failures were survived if the headline does not say so, and how many were left out."""
    sentences = []
    tested = listed_failures(assessment)
    if worst_finding(assessment) and len(tested) > 1:
        titles = {
            title
            for finding in filter(fails, assessment.findings)
            for title in (finding.failure, *finding.other_failures)
        }
        failed = sum(bool(failure.fails_with) or failure.title in titles for failure in tested)
        sentences.append(f"{failed} of {len(tested)} tests failed.")
    if worst_finding(assessment) and (exceptions := count_exceptions(assessment)):
        sentences.append(f"The report also has {exceptions}.")
    if (left_out := len(assessment.not_selected)) and not assessment.failed_stage:
        sentences.append(f"{count(left_out, 'other test')} {'was' if left_out == 1 else 'were'} not run.")
    return " ".join(sentences)


def describe_proof(remedy: TriedRemedy, assessment: Assessment) -> str:
    """Return a phrase that states how much of the assessment's recommended change was verified."""
    if not remedy.verified and has_fix_passed_selection(assessment):
        return VERIFIED_ON_SELECTION
    return proof_text(remedy)


def is_fix_sought(assessment: Assessment) -> bool:
    """Return False if only a change's rollout fails the assessment, since no edit of the files is tried for that."""
    has_errors = any(item.severity == "error" for item in assessment.review)
    if assessment.rollout is None or assessment.recommendation or has_errors:
        return True
    return not all(is_about_rollout(finding, assessment) for finding in filter(fails, assessment.findings))


def describe_fix(assessment: Assessment) -> FixStatus | None:
    """Return the state of the fix for an assessment that failed, or None if no fix is needed or sought."""
    if assessment.verdict != "fail" or not is_fix_sought(assessment):
        return None
    remedy = assessment.recommendation
    failing = list(filter(fails, by_cause(assessment.findings)))
    if remedy and remedy.verified and remedy.settings_only:
        return FixStatus("partial", "Settings verified, patch not", sentence(remedy.result))
    if remedy and remedy.verified:
        return FixStatus("verified", "Verified", sentence(remedy.result))
    if remedy and has_fix_passed_selection(assessment):
        return FixStatus(
            "partial", "Partly verified", "It passed the selected tests, and the others were not run."
        )
    if cured := sum(finding.remedy is not None and finding.remedy.verified for finding in failing):
        return FixStatus(
            "partial", "Partly verified", f"It cures {cured} of {count(len(failing), 'finding')}."
        )
    if remedy:
        return FixStatus("none", "Not verified", sentence(remedy.result))
    worst = worst_finding(assessment)
    if worst and worst.suspects and worst.suspects[0].is_proved:
        return FixStatus(
            "partial", "Cause proved", f"It is {worst.suspects[0].place}. Changing that is left to you."
        )
    if assessment.program:
        return FixStatus("none", "Not verified", "Outlast advises on your program, but does not change it.")
    return FixStatus("none", "None verified")

"""States how a change fared in an assessment, for the headline and the closing summary."""

from __future__ import annotations

from typing import Final

from outlast._internal.assess.report.wording import count, seconds, sentence
from outlast._internal.results.history.assessment import AssessedFinding, Assessment
from outlast._internal.results.history.rollout import (
    ROLLOUT,
    ROLLOUT_BACK,
    ROLLOUT_POWER_OFF,
    Rollout,
    RunbookStep,
)

_TESTS: Final = frozenset({ROLLOUT, ROLLOUT_POWER_OFF, ROLLOUT_BACK})


def selects_only_rollout(assessment: Assessment) -> bool:
    return bool(assessment.rollout and assessment.only) and _TESTS.issuperset(assessment.only)


def is_about_rollout(finding: AssessedFinding, assessment: Assessment) -> bool:
    """Return whether only the rehearsal of a change showed a finding."""
    titles = {failure.title for failure in assessment.tested if failure.name in _TESTS}
    return titles.issuperset((finding.failure, *finding.other_failures))


def find_failed_step(rollout: Rollout | None) -> tuple[int, RunbookStep] | None:
    """Return the step at which the rehearsal stopped, with its number."""
    numbered = enumerate(rollout.steps if rollout else (), 1)
    return next(((number, step) for number, step in numbered if step.state == "failed"), None)


def describe_rollout(assessment: Assessment) -> str:
    """Return a sentence or a few on how the change fared, or "" if there is no change to assess."""
    rollout = assessment.rollout
    if rollout is None:
        return ""
    if rollout.obstacle:
        return f"Outlast has no safe steps for this change. {sentence(rollout.obstacle)}"
    if rollout.not_rehearsed:
        return f"Outlast cannot rehearse this change. {sentence(rollout.not_rehearsed)}"
    if failed := find_failed_step(rollout):
        number, step = failed
        return sentence(f"The change failed at step {number} of {len(rollout.steps)}: {step.error}")
    if rollout.failure:
        return f"The rehearsal of the change failed. {sentence(rollout.failure)}"
    if rollout.steps:
        return _describe_steps(rollout, assessment)
    if rollout.changes:
        return f"The change since {rollout.source} needs no step on a running cluster."
    return f"No setting has changed since {rollout.source}."


def _describe_steps(rollout: Rollout, assessment: Assessment) -> str:
    total = len(rollout.steps)
    worked = sum(step.state == "worked" for step in rollout.steps)
    if not worked:
        return f"The change has {count(total, 'step')}, and none was rehearsed."
    downtime = _describe_downtime(rollout, assessment)
    if all(step.state == "worked" or not step.command for step in rollout.steps) and worked < total:
        return f"All {count(worked, 'step')} with a command worked{downtime}."
    if worked < total:
        return f"{worked} of the change's {total} steps worked{downtime}. The rest were not rehearsed."
    subject = f"All {total} steps of the change" if total > 1 else "The change's only step"
    return f"{subject} worked{downtime}."


def _describe_downtime(rollout: Rollout, assessment: Assessment) -> str:
    """Return the end of the sentence about the steps, or "" if no downtime was measured."""
    figures_s = [step.downtime_s for step in rollout.steps]
    figures_s += [failure.outage_s for failure in assessment.tested if failure.name == ROLLOUT]
    longest_s = max((figure_s for figure_s in figures_s if figure_s is not None), default=None)
    if longest_s is None:
        return ""
    text = f", and the longest downtime in a step was {seconds(longest_s)}"
    power_off = next((failure for failure in assessment.tested if failure.name == ROLLOUT_POWER_OFF), None)
    if power_off is None or power_off.outage_s is None or not power_off.outage_ended:
        return text
    return f"{text}. With a power failure between two steps, it was {seconds(power_off.outage_s)}"


def describe_excused(assessment: Assessment) -> list[str]:
    """Return what went wrong in the rehearsal but does not count against the change, and why."""
    return [
        " ".join(map(sentence, (f"Test: {finding.failure}", finding.summary, finding.excuse)))
        for finding in assessment.findings
        if finding.excuse
    ]

"""Gives a finding its final cause and advice, from its own evidence and the assessment's passing runs."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.assess.outcome import Occurrence, RunOutcome
from outlast._internal.base.wording import joined
from outlast._internal.results.checkers.causes.novelty import is_new, predates_fault
from outlast._internal.results.checkers.causes.stuck_hop import STUCK_HOP
from outlast._internal.results.history.diagnosis import QuotedLogLine, Severity

UNDECIDED: Final = "Outlast cannot tell the cause from this run."


def explain(occurrence: Occurrence, passing: Sequence[RunOutcome], *, is_settled: bool = False) -> Occurrence:
    """Return an occurrence with its final cause and advice, and without the log lines that passing runs also have.

    Args:
        is_settled: Whether something other than this run's evidence gives the cause, such as a cure.
    """
    lines = tuple(line for line in occurrence.log_lines if _sets_run_apart(line, passing))
    occurrence = replace(occurrence, log_lines=lines)
    occurrence = _without_harmless_script_lines(occurrence, passing)
    if occurrence.script_lines:
        return _blame_script(occurrence)
    if set(occurrence.rules) - {STUCK_HOP}:
        # Beside a known cause, lines of plain information would only distract.
        return replace(occurrence, log_lines=tuple(line for line in lines if line.severity))
    conclusion = _blame_failed_unit(occurrence)
    if conclusion is None and is_settled:
        return occurrence
    return replace(occurrence, cause=f"{occurrence.cause} {conclusion or _admit_doubt(occurrence)}".strip())


def _admit_doubt(occurrence: Occurrence) -> str:
    """Name the best lead. A script can end without an error and still not do its job, so name those that had one."""
    if line := next(filter(predates_fault, occurrence.log_lines), None):
        return f"{UNDECIDED} Check what {line.program} on {line.host} had already logged before the fault."
    if not occurrence.called_scripts:
        return UNDECIDED
    return f"{UNDECIDED} Check {joined(occurrence.called_scripts)}, which ran after the fault."


def _sets_run_apart(line: QuotedLogLine, passing: Sequence[RunOutcome]) -> bool:
    return line.severity is Severity.FATAL or all(is_new(line, run.log_templates) for run in passing)


def _without_harmless_script_lines(occurrence: Occurrence, passing: Sequence[RunOutcome]) -> Occurrence:
    harmless = {place for run in passing for place in run.failed_script_lines}
    lines = [line for line in occurrence.script_lines if f"{line.path}:{line.line}" not in harmless]
    return replace(occurrence, script_lines=tuple(lines))


def _blame_script(occurrence: Occurrence) -> Occurrence:
    script = occurrence.script_lines[0]
    occurrence = replace(occurrence, cause=f"{script.sentence} {occurrence.cause}".strip())
    if occurrence.advice and not occurrence.stuck_host:
        return occurrence  # the advice is about something else, such as a timeout or asynchronous replication
    return replace(
        occurrence, advice=f"Check line {script.line} of {script.path} on {script.host}.", moves={}
    )


def _blame_failed_unit(occurrence: Occurrence) -> str | None:
    """Return what follows from the logs if no known pattern matches. Only a unit that has given up is decisive."""
    for line in occurrence.log_lines:
        is_bystander = occurrence.stuck_problem and line.program != occurrence.stuck_program
        if line.severity is Severity.FATAL and line.host == occurrence.stuck_host and not is_bystander:
            return (
                f"The unit of {line.program} on {line.host} failed after it logged: {line.text.rstrip('.')}."
            )
    return None

"""An assessment as one self-contained web page."""

from __future__ import annotations

from outlast._internal.assess.report import comparison, duties, recovery, summary, with_fix, wording
from outlast._internal.assess.report.before_after import before_after
from outlast._internal.assess.report.changes import (
    diff_lines,
    same_edits,
    steps_after_patch,
    steps_before_patch,
)
from outlast._internal.assess.report.exceptions import acceptance_notes, listed_failures
from outlast._internal.assess.report.findings import finding_entries, rerun_result
from outlast._internal.assess.report.guesses import guess_marks, with_guesses
from outlast._internal.assess.report.inconclusive import describe_inconclusive_runs
from outlast._internal.assess.report.labels import change_heading, verdict_label
from outlast._internal.assess.report.setbacks import setback_lines
from outlast._internal.assess.report.suspects import list_evidence
from outlast._internal.assess.report.timeline import draw_timeline
from outlast._internal.results.history.assessment import Assessment
from outlast._internal.results.report.advice import advice_parts
from outlast._internal.results.report.review import merged


def html(assessment: Assessment) -> str:
    """Render an assessment as HTML."""
    # Imported here, because the other report formats do not need Jinja and Arrow.
    from outlast._internal.results.report.html.page import render

    outages_s = [failure.outage_s or 0 for failure in listed_failures(assessment)]
    return render(
        "assessment.html.j2",
        assessment=assessment,
        answer=summary.answer(assessment),
        label=verdict_label(assessment),
        acceptance_notes=list(acceptance_notes(assessment)),
        early_end=summary.early_end(assessment),
        unverified_advice=summary.unverified_advice(assessment),
        before_after=before_after(assessment),
        started=summary.started_at(assessment),
        guesses=guess_marks(listed_failures(assessment)),
        with_guesses=with_guesses,
        duties=duties,
        comparison=comparison,
        setbacks=setback_lines(assessment),
        rows=recovery.recovery_rows(assessment),
        footnotes=recovery.footnotes(assessment),
        rpo_objective=recovery.rpo_objective(assessment.objectives),
        rto_objective=recovery.rto_objective(assessment.objectives),
        scale_s=max([*outages_s, assessment.objectives.rto_s or 0]) or 1,
        entries=finding_entries(assessment),
        inconclusive_runs=describe_inconclusive_runs(assessment),
        untested=summary.untested_by_reason(assessment),
        simulation_note=summary.simulation_note(assessment),
        review=merged(assessment.review),
        with_fix=with_fix,
        wording=wording,
        diff_lines=diff_lines,
        same_edits=same_edits,
        advice_parts=advice_parts,
        steps_before_patch=steps_before_patch,
        steps_after_patch=steps_after_patch,
        draw_timeline=draw_timeline,
        rerun_result=rerun_result,
        change_heading=change_heading,
        list_evidence=list_evidence,
    )

"""An assessment as one self-contained web page."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from outlast._internal.assess.report import (
    comparison,
    duties,
    lead,
    recovery,
    recovery_runbook,
    rollout_result,
    rollout_words,
    summary,
    with_fix,
    wording,
)
from outlast._internal.assess.report.before_after import before_after
from outlast._internal.assess.report.changes import (
    describe_steps_proof,
    diff_lines,
    name_scripts,
    same_edits,
    steps_after_patch,
    steps_before_patch,
)
from outlast._internal.assess.report.exceptions import acceptance_notes, listed_failures
from outlast._internal.assess.report.findings import finding_entries, rerun_result
from outlast._internal.assess.report.footnotes import Footnotes, notes_on_guesses
from outlast._internal.assess.report.inconclusive import (
    describe_inconclusive_run,
    list_inconclusive_runs,
)
from outlast._internal.assess.report.labels import NOT_COUNTED, change_heading, verdict_label
from outlast._internal.assess.report.losses import describe_losses
from outlast._internal.assess.report.open_differences import describe_named, list_named
from outlast._internal.assess.report.setbacks import setback_lines, summarize_setbacks
from outlast._internal.assess.report.suspects import group_suspects
from outlast._internal.assess.report.terms import DEFINITIONS
from outlast._internal.assess.report.worst_figures import worst_figures
from outlast._internal.postgres.editing.diff import CONTEXT_LINES
from outlast._internal.postgres.editing.setting_words import describe_cluster
from outlast._internal.results.history.assessment import Assessment
from outlast._internal.results.report.advice import advice_parts
from outlast._internal.results.report.review import merged

if TYPE_CHECKING:
    from outlast._internal.assess.report.page_runs import PageRuns

PAGE_BYTES_MAX: Final = 10_000_000
_LINKS_BYTES: Final = 500_000
"""The room for what the runs add to the overview: links, quoted lines and pictures."""


def html(assessment: Assessment) -> str:
    """Render an assessment as HTML, with those of its runs that are still stored and that fit."""
    # Imported here, because the other report formats do not need Jinja and Arrow.
    from outlast._internal.assess.report.page_runs import PageRuns

    runs = PageRuns(assessment)
    overview = _render(assessment, runs)
    runs.add_all(PAGE_BYTES_MAX - _LINKS_BYTES - len(overview.encode(errors="replace")))
    return _render(assessment, runs)


def _render(assessment: Assessment, runs: PageRuns) -> str:
    from outlast._internal.assess.report.deployment_picture import draw_deployment
    from outlast._internal.results.report.html.page import render

    outages_s = [failure.outage_s or 0 for failure in listed_failures(assessment)]
    return render(
        "assessment.html.j2",
        assessment=assessment,
        cluster=describe_cluster(assessment.cluster),
        lead=lead,
        summary=summary,
        runs=runs,
        draw_deployment=draw_deployment,
        worst_figures=worst_figures(assessment),
        context_lines=CONTEXT_LINES,
        scripts=name_scripts(assessment),
        label=verdict_label(assessment),
        acceptance_notes=list(acceptance_notes(assessment)),
        named_differences=list(map(describe_named, list_named(assessment))),
        before_after=before_after(assessment),
        notes_on_guesses=notes_on_guesses,
        duties=duties,
        terms=DEFINITIONS.values(),
        losses=describe_losses(assessment.coverage, assessment.tested),
        comparison=comparison,
        setbacks=setback_lines(assessment),
        worse=summarize_setbacks(assessment),
        rows=recovery.recovery_rows(assessment),
        new_footnotes=Footnotes,
        rpo_objective=recovery.rpo_objective(assessment.objectives),
        rto_objective=recovery.rto_objective(assessment.objectives),
        scale_s=max([*outages_s, assessment.objectives.rto_s or 0]) or 1,
        entries=finding_entries(assessment),
        inconclusive_runs=list_inconclusive_runs(assessment),
        describe_inconclusive_run=describe_inconclusive_run,
        review=merged(assessment.review),
        merged=merged,
        rollout_result=rollout_result,
        rollout_words=rollout_words,
        recovery_runbook=recovery_runbook,
        not_counted=NOT_COUNTED,
        describe_steps_proof=describe_steps_proof,
        with_fix=with_fix,
        wording=wording,
        diff_lines=diff_lines,
        same_edits=same_edits,
        advice_parts=advice_parts,
        steps_before_patch=steps_before_patch,
        steps_after_patch=steps_after_patch,
        rerun_result=rerun_result,
        change_heading=change_heading,
        group_suspects=group_suspects,
    )

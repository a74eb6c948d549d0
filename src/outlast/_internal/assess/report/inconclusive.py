"""Lists the runs that had no verdict, with what they saw, in the same way for every report."""

from __future__ import annotations

from typing import Final

from outlast._internal.results.history.assessment import Assessment

INCONCLUSIVE_RUNS: Final = "Inconclusive runs"


def describe_inconclusive_runs(assessment: Assessment) -> list[str]:
    """Return one text for each such run."""
    texts = []
    for run in assessment.inconclusive_runs:
        if not assessment.tested and not run.store:
            continue  # nothing has started, which the warnings and the untested failures explain
        name = f"{run.failure}, with a fix" if run.with_fix else run.failure
        text = f"{name}: {run.reason.removesuffix('.')}."
        if run.seen:
            text += f" It also saw: {'; '.join(run.seen).removesuffix('.')}."
        if run.store:
            text += f" See {run.store}"
        texts.append(text)
    return texts

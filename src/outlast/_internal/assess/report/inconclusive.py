"""Lists the runs that had no verdict, with what they saw, in the same way for every report."""

from __future__ import annotations

from typing import Final

from outlast._internal.results.history.assessment import Assessment, InconclusiveRun

INCONCLUSIVE_RUNS: Final = "Incomplete or inconclusive runs"


def list_inconclusive_runs(assessment: Assessment) -> list[InconclusiveRun]:
    """Return the runs to list. If nothing has started, the warnings and the untested failures explain that."""
    return [run for run in assessment.inconclusive_runs if assessment.tested or run.store]


def describe_inconclusive_run(run: InconclusiveRun) -> str:
    name = f"{run.failure}, with a fix" if run.with_fix else run.failure
    text = f"{name}: {run.reason.removesuffix('.')}."
    return f"{text} It also saw: {'; '.join(run.seen).removesuffix('.')}." if run.seen else text


def describe_inconclusive_runs(assessment: Assessment) -> list[str]:
    """Return one text for each such run, with its directory."""
    return [
        describe_inconclusive_run(run) + (f" See {run.store}" if run.store else "")
        for run in list_inconclusive_runs(assessment)
    ]

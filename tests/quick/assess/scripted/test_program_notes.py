"""An assessment of a program repeats what its runs could not check."""

from __future__ import annotations

from dataclasses import replace

import pytest
from scripted_labs import Happening, ScriptedLabs, report_of

from outlast._internal.base.config import load_cluster
from outlast._internal.base.config.loader import stored_drill
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.lab.interfaces.assessment import AssessedProgram
from outlast._internal.postgres.failures.for_programs import ProgramCatalog
from outlast._internal.results.report.program import ProgramReport

ALL_CHECKED = ProgramReport(100, 0, 0, {}, (), None, None, "", "output.log")
UNLOGGED = "the program's writes to the unlogged table carts"
LOCK = "whether a process went on without its advisory lock; stored_ids or invariants can show that"


@pytest.mark.parametrize(
    ("program", "warnings"),
    [
        (ALL_CHECKED, ()),
        (replace(ALL_CHECKED, has_unchecked_lock=True), (f"Outlast did not check {LOCK}.",)),
        (replace(ALL_CHECKED, unchecked=(UNLOGGED,)), (f"Outlast did not check {UNLOGGED}.",)),
    ],
)
async def test_what_the_runs_did_not_check_is_one_warning(assess, program, warnings) -> None:
    def script(drill, _spec) -> RunEnd:
        end = report_of(replace(drill, checks={**drill.checks, "acked_lost": 0}), Happening())
        return RunEnd(0, {**end.document, "program": program.to_document()})

    spec = load_cluster("managed")
    template = stored_drill({"workload": {"command": {"argv": ["true"]}}}, "test")
    failures = tuple(ProgramCatalog(spec, template).failures())[:2]
    assessment = await assess(
        ScriptedLabs(script), rto_s=60, spec=spec, program=AssessedProgram("true", failures, ())
    )
    assert (assessment.verdict, len(assessment.tested)) == ("pass", 2)
    assert assessment.warnings == warnings

"""A run that ends without a primary is a finding, and leaves open only what it could not check."""

from dataclasses import replace

from reports import run_of
from scripted_labs import Happening, ScriptedLabs

from outlast._internal.assess.report.exceptions import acceptance_notes
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.results.checkers.base import Evidence, Verdict
from outlast._internal.results.checkers.overload import NOT_BY_OVERLOAD
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.results.report.run_report import OpCounts

UNREAD = "the data could not be read back after the run"


def without_primary(drill):
    gap = Evidence("out", (), {"from_s": 2.0, "until_s": 54.4, "ended": False})
    report = run_of(
        drill.name,
        Verdict.FAIL,
        CheckResult("lost_writes", Verdict.UNKNOWN, UNREAD),
        CheckResult(
            "outage", Verdict.FAIL, f"52.4 s{NOT_BY_OVERLOAD}it never ended", 52.4, 40, evidence=(gap,)
        ),
        CheckResult("leader_changes", Verdict.FAIL, f"0 changes{NOT_BY_OVERLOAD}it is too late", 0, 1),
        ops=OpCounts(100, 10, 0, 0, 0, ok_writes=10),
        outage_s=52.4,
    )
    return RunEnd(0, replace(report, acked_lost=None, replicas_equal=None).to_document())


def never_fails_over(drill, _spec):
    return without_primary(drill) if drill.name == "partition" else Happening()


async def test_a_missing_failover_misses_the_rto_and_leaves_only_the_data_open(assess):
    result = await assess(ScriptedLabs(never_fails_over), rto_s=40)
    row = next(row for row in result.tested if row.name == "partition")
    assert (row.meets_rto, row.meets_rpo, "not checked" in row.note) == (False, None, False)
    assert {(run.reason, run.seen) for run in result.inconclusive_runs} == {
        (f"its finding counts, but the run is incomplete: {UNREAD}", ())
    }
    (note,) = acceptance_notes(result)
    assert note.endswith("--accept partition")


async def test_the_run_of_a_discarded_change_is_not_listed_as_one_with_a_fix(assess):
    def script(drill, spec):
        if drill.name != "partition" or spec.sync == "strict":
            return Happening()
        return without_primary(drill) if spec.sync == "on" else Happening(lost=5)

    labs = ScriptedLabs(script)
    result = await assess(labs, rto_s=40)
    assert "on" in {spec.sync for _drill, spec in labs.runs}
    assert (result.recommendation.settings, result.inconclusive_runs) == ({"sync": "strict"}, ())

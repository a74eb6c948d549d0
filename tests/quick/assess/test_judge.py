"""From the reports of one step's runs to the verdict, the matrix and the next run."""

import random
from dataclasses import replace
from functools import cache

import pytest
from duty_cells import duty_cell
from scripted_labs import Happening, report_of
from secret_samples import SECRET

from outlast._internal.assess.cases import Attempt, Proof
from outlast._internal.assess.coverage import coverage_of
from outlast._internal.assess.experiment import Experiment
from outlast._internal.assess.lab_place import LabPlace
from outlast._internal.assess.place import ExcludedFailure
from outlast._internal.assess.plan import RunnablePlan
from outlast._internal.assess.reading.run import read_outcome
from outlast._internal.assess.record import FinishedRun, TrialKey, open_journal
from outlast._internal.assess.repeats import (
    RepeatReason,
    cannot_start,
    repeat_for_frequency,
    repeat_for_proof,
    repeat_for_verdict,
)
from outlast._internal.assess.request import AssessmentRequest
from outlast._internal.assess.selection import FailureSelection
from outlast._internal.assess.state import AssessmentState
from outlast._internal.assess.verdict import judge_assessment
from outlast._internal.base.config import load_cluster
from outlast._internal.base.config.loader import stored_drill
from outlast._internal.base.errors import HistoryError
from outlast._internal.base.lab_differences import SIMULATED_OPERATOR
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.results.history.assessment import FindingKind, RecoveryObjectives
from outlast._internal.results.history.review import ReviewItem

STEP = "tour-a-to-b"
TOOK_OVER = duty_cell("b", "takes over", "proved")
REJOINED = duty_cell("a", "rejoins", "proved")
NO_TAKEOVER = duty_cell("b", "takes over", "failed", "b was not promoted")
NO_REJOIN = duty_cell("a", "rejoins", "failed", "pg_rewind failed")
NO_ROUTE = duty_cell("a", "haproxy serves", "failed", "no route")
NO_SLOT = duty_cell("cluster", "slot s carries on", "failed", "it is gone")
LEFT_OUT = {"fault_effects": {"verdict": "invalid", "obstacle": "steps-left-out"}}


@cache
def experiment(**traits):
    document = {
        "name": STEP,
        "workload": {"append": {}},
        "timeline": [{"at": 2, "fault": "host_power_off", "on": "primary", "heal": 30}],
        "duration": 50,
        "checks": {"acked_lost": 0, "outage_s": 10, "leader_changes": 1},
    }
    drill = stored_drill(document, STEP)
    duties = (duty_cell("b", "takes over", step=STEP), duty_cell("a", "rejoins", step=STEP))
    failure = FailureMode(drill=drill, duties=duties, detours=("c", "d"), **traits)
    return Experiment(failure, load_cluster("patroni"), drill, 10, 10)


def run(duties=(TOOK_OVER, REJOINED), *, reused=False, detour="", checks=(), **happening):
    """Return a run's record. ``checks`` has changes to its checks, or further checks, by name."""
    report = report_of(experiment().drill, Happening(duties=duties, **happening)).document
    by_name = {check["name"]: check for check in report["checks"]}
    for name, change in dict(checks).items():
        by_name[name] = by_name.get(name, {"name": name, "summary": name}) | change
    end = RunEnd(0, {**report, "checks": [*by_name.values()]}, reused)
    return FinishedRun(TrialKey(STEP), replace(read_outcome(end, experiment(), 1), detour=detour))


def error(code=1, **fields):
    end = RunEnd(code, {"error": {"message": "etcd did not start", "kind": "cluster"} | fields})
    return FinishedRun(TrialKey(STEP), read_outcome(end, experiment(), 1))


def state_of(*records, accepted=(), rpo_writes=None, **traits):
    step = experiment(**traits)
    objectives = RecoveryObjectives(rpo_writes=rpo_writes)
    plan = RunnablePlan(
        request=AssessmentRequest(spec=step.spec, seed=1, replay="", objectives=objectives),
        spec=step.spec,
        place=LabPlace(),
        selection=FailureSelection(accepted=accepted),
        experiments=(step,),
        **dict.fromkeys(("not_selected", "excluded", "refused", "untestable", "review"), ()),
    )
    return AssessmentState(plan, records)


def verdict(*records, **plan):
    state = state_of(*records, **plan)
    return judge_assessment(state.plan, state.cases).value


def matrix(*records, **plan):
    state = state_of(*records, **plan)
    return {cell.duty: cell for cell in coverage_of(state.plan, state.cases)}


def next_repeat(*records, **plan):
    pending = repeat_for_verdict(state_of(*records, **plan).cases[0])
    assert pending is None or not pending.is_extra
    return pending and (pending.detour or pending.repeat)


def random_run(rng):
    if rng.random() < 0.1:
        return error(rng.choice([1, 64]))
    duties = [duty for duty in (TOOK_OVER, REJOINED) if rng.random() < 0.9]
    duties += [duty for duty in (NO_TAKEOVER, NO_REJOIN, NO_ROUTE, NO_SLOT) if rng.random() < 0.06]
    oddities = {
        "lost": rng.randint(1, 9),
        "two_writers_s": 2.0,
        "outage_s": 300.0,
        "failover": False,
        "rejoins": False,
        "took_effect": False,
        "busy": True,
        "stalled": True,
        "acked": 0,
        "reused": True,
        "detour": "c",
        "obstacle": "no primary",
    }
    return run(duties, **{name: value for name, value in oddities.items() if rng.random() < 0.12})


@pytest.mark.parametrize("seed", range(4))
def test_no_added_run_turns_a_failure_into_anything_else(seed):
    rng = random.Random(seed)
    pool = [random_run(rng) for _ in range(60)]
    verdicts = set()
    for _ in range(100):
        plan = {
            "accepted": rng.choice([(), (f"{STEP}:downtime",)]),
            "rpo_writes": rng.choice([None, 5]),
            "unavoidable": rng.choice(["", "there is one proxy"]),
        }
        records = []
        has_failed = False
        for record in rng.choices(pool, k=5):
            records.insert(rng.randint(0, len(records)), record)
            has_failed = has_failed or verdict(record, **plan) == "fail"
            verdicts.add(combined := verdict(*records, **plan))
            assert (combined == "fail") == has_failed, (plan, records)
    assert verdicts == {"pass", "fail", "unknown"}


@pytest.mark.parametrize("stalled", [False, True])
@pytest.mark.parametrize(
    ("shown", "kind"),
    [
        ({"duties": [NO_REJOIN]}, FindingKind.NO_REJOIN),
        ({"duties": [NO_TAKEOVER]}, FindingKind.NO_FAILOVER),
        ({"duties": [NO_TAKEOVER], "outage_s": 300}, FindingKind.SLOW_RECOVERY),
        ({"duties": [NO_ROUTE]}, FindingKind.SLOW_RECOVERY),
        ({"duties": [NO_ROUTE], "failover": False}, FindingKind.NO_FAILOVER),
        ({"duties": [NO_SLOT]}, FindingKind.FEATURE_LOST),
        ({"duties": [NO_TAKEOVER], "checks": LEFT_OUT}, FindingKind.NO_FAILOVER),
        ({"duties": [NO_REJOIN], "took_effect": False}, FindingKind.NO_REJOIN),
        ({"duties": [NO_REJOIN], "outage_s": 11, "busy": True}, FindingKind.NO_REJOIN),
        ({"checks": {"still_works": {"verdict": "fail"}}}, FindingKind.FEATURE_LOST),
        ({"rejoins": False}, FindingKind.NO_REJOIN),
        ({"rejoins": False, "took_effect": False}, FindingKind.NO_REJOIN),
        ({"failover": False, "outage_s": 300}, FindingKind.NO_FAILOVER),
        ({"outage_s": 300, "checks": LEFT_OUT}, FindingKind.SLOW_RECOVERY),
        ({"lost": 5}, FindingKind.LOST_WRITES),
    ],
)
def test_neither_a_stall_nor_a_clean_repeat_erases_a_failure(shown, kind, stalled):
    records = run(**shown, stalled=stalled), run()
    (case,) = state_of(*records).cases
    assert (verdict(*records), [finding.kind for finding in case.findings()]) == ("fail", [kind])
    assert (len(case.first.showing(kind)), len(case.first.judging(kind))) == (1, 2)


@pytest.mark.parametrize(
    "shown",
    [
        {"stalled": True},
        {"acked": 0},
        {"outage_s": 11, "busy": True},
        {"took_effect": False, "failover": False, "outage_s": 300, "duties": [NO_TAKEOVER]},
        {"failover": False, "checks": LEFT_OUT},
        {"duties": [NO_REJOIN], "checks": {"duties": {"verdict": "invalid"}}},
        {"checks": {"supervision": {"verdict": "invalid"}}},
        {"obstacle": "the probe failed"},
    ],
)
def test_a_run_that_outlast_disturbed_decides_nothing_and_is_repeated_once(shown):
    disturbed = run(**shown)
    assert (verdict(disturbed), verdict(disturbed, run())) == ("unknown", "pass")
    assert {cell.state for cell in matrix(disturbed).values()} == {"untested"}
    assert (next_repeat(disturbed), next_repeat(disturbed, disturbed)) == (RepeatReason.INCONCLUSIVE, None)


def test_steps_that_a_failed_recovery_prevented_do_not_void_the_other_checks():
    outcome = run(checks=LEFT_OUT | {"recovery": {"verdict": "fail"}}).outcome
    assert FindingKind.LOST_WRITES not in outcome.open_kinds
    assert FindingKind.LOST_WRITES in run(checks=LEFT_OUT).outcome.open_kinds


def test_a_step_that_leaves_a_duty_out_has_no_verdict():
    partial = run([TOOK_OVER])
    assert (verdict(partial), next_repeat(partial)) == ("unknown", RepeatReason.INCONCLUSIVE)
    assert partial.outcome.gap == "the test did not show that a rejoins (1 of 1 check passed)"
    assert verdict(run([TOOK_OVER, duty_cell("a", "rejoins", is_testable=False)])) == "pass"
    assert verdict(run([TOOK_OVER, REJOINED, duty_cell("cluster", "archives")])) == "unknown"


def test_an_untested_duty_says_why():
    assert matrix()["rejoins"].reason == "its test has not run"
    assert matrix(run([NO_TAKEOVER]))["rejoins"].reason == "its test ended at an earlier failure"
    assert matrix(error(), run(acked=0))["rejoins"].reason == "no write was acknowledged"


@pytest.mark.parametrize(
    ("duties", "accepted", "expected"),
    [
        ([NO_ROUTE, TOOK_OVER, REJOINED], f"{STEP}:downtime", "pass"),
        ([NO_ROUTE, REJOINED], f"{STEP}:downtime", "unknown"),
        ([NO_ROUTE, TOOK_OVER], f"{STEP}:downtime", "unknown"),
        ([NO_ROUTE, NO_REJOIN], f"{STEP}:downtime", "fail"),
        ([NO_ROUTE], STEP, "pass"),
    ],
)
def test_accepted_downtime_excuses_neither_an_untried_takeover_nor_a_rejoin(duties, accepted, expected):
    assert verdict(run(duties), accepted=(accepted,)) == expected
    cells = matrix(run(duties), accepted=(accepted,)).values()
    assert {cell.is_accepted for cell in cells if cell.state == "failed"} == {expected != "fail"}
    assert not any(cell.is_accepted for cell in cells if cell.state == "proved")


def judge_with(*records, cut_short="", **changes):
    """Return the verdict, that on the selected failures, and the reasons, for a plan with other fields."""
    state = state_of(*records)
    judged = judge_assessment(replace(state.plan, **changes), state.cases, cut_short=cut_short)
    return judged.value, judged.selected, *judged.reasons


def test_every_verdict_but_a_pass_has_its_reason():
    mistake = ReviewItem(file="patroni.yml", line=1, severity="error", summary="ttl is too short")
    on_server = replace(run(), outcome=replace(run().outcome, store="runs/1", server_review=(mistake,)))
    slot = duty_cell("cluster", "slot s carries on")
    assert judge_with(run()) == ("pass", None)
    assert judge_with(run(lost=1)) == ("fail", None, f"{STEP} missed your objectives")
    assert judge_with(run(), review=(mistake,)) == ("fail", None, "the review found 1 error in your files")
    assert judge_with(on_server, run()) == ("fail", None, "the review found 1 error on the tested servers")
    assert judge_with(run([TOOK_OVER])) == ("unknown", None, "1 of 1 test had no conclusive run")
    assert judge_with(cut_short="killed") == (
        "unknown",
        None,
        "killed",
        "no test ran on a real cluster",
    )
    assert judge_with(run(), refused=("b",)) == ("unknown", None, "1 test cannot run here")
    reason = judge_with(run(), feature_duties=(slot,))[2]
    assert reason == "these checks of hosts were not made: cluster: slot s carries on"


def test_a_shortened_list_has_a_verdict_only_on_what_ran():
    other = replace(experiment().failure, duties=(duty_cell("c", "follows"),))
    excluded = ExcludedFailure(other, "it is not allowed", shortens_list=True)
    assert judge_with(run(), not_selected=(other,)) == ("unknown", "pass", "--only leaves out 1 test")
    assert judge_with(run(), excluded=(excluded,)) == ("unknown", "pass", "the list lacks 1 excluded test")
    assert judge_with(run(), excluded=(replace(excluded, shortens_list=False),)) == ("pass", None)
    assert judge_with(run(lost=1), not_selected=(other,))[:2] == ("fail", "fail")
    state = state_of(run())
    for changes, reason in (
        ({"not_selected": (other,)}, "not run, because of --only"),
        ({"excluded": (excluded,)}, "it is not allowed"),
        (
            {"feature_duties": other.duties},
            "only the tests in which each node takes over check this, and none got that far",
        ),
    ):
        assert coverage_of(replace(state.plan, **changes), state.cases)[2:] == (
            duty_cell("c", "follows", reason=reason),
        )


def test_a_slot_belongs_to_the_host_that_lost_it():
    blamed = replace(NO_SLOT, host="b")
    state = state_of(run([blamed]), run([replace(NO_SLOT, state="proved")]))
    assert [cell for cell in coverage_of(state.plan, state.cases) if cell.duty == NO_SLOT.duty] == [blamed]


def test_a_lab_that_is_not_the_users_cluster_cannot_pass():
    operated = experiment(assumes=SIMULATED_OPERATOR)
    assert judge_with(run(), experiments=(operated,))[2].startswith("this cluster has no automatic failover")
    assert judge_with(run(), spec=load_cluster("managed"))[2].startswith("this cluster only imitates")


def test_the_matrix_keeps_a_failed_duty_beside_its_proof():
    assert matrix(run([TOOK_OVER, NO_REJOIN], stalled=True), run())["rejoins"] == NO_REJOIN


@pytest.mark.parametrize(
    ("own_s", "outage_s", "expected"),
    [
        (12, 9, ("proved", 9)),
        (12, 11, ("failed", 11)),
        (10, 11, ("proved", 10)),
        (None, 11, ("proved", None)),
    ],
)
def test_a_duty_takes_the_blame_only_for_downtime_that_failed_the_run(own_s, outage_s, expected):
    cell = matrix(run([replace(TOOK_OVER, downtime_s=own_s), REJOINED], outage_s=outage_s))["takes over"]
    assert (cell.state, cell.downtime_s) == expected


def test_a_failed_check_of_an_unknown_kind_is_never_forgotten():
    unknown = run(checks={"of_a_plugin": {"verdict": "fail"}})
    assert (verdict(unknown, run()), verdict(unknown, accepted=(STEP,))) == ("unknown", "pass")
    assert verdict(error(), accepted=(STEP,)) == "unknown"


@pytest.mark.parametrize(
    ("runs", "expected"),
    [
        ([], None),
        ([{}], None),
        ([{"lost": 1}], None),
        ([{"reused": True}], None),
        ([{"reused": True, "outage_s": 11}], RepeatReason.REUSED_LAB),
        ([{"reused": True, "stalled": True}], RepeatReason.REUSED_LAB),
        ([{"reused": True, "lost": 1}, {}], None),
        ([{"reused": True, "stalled": True}, {"stalled": True}], RepeatReason.INCONCLUSIVE),
        ([{"lost": 1, "stalled": True}], RepeatReason.INCONCLUSIVE),
        ([{"duties": [NO_TAKEOVER], "stalled": True}], None),
        ([{"duties": [TOOK_OVER, NO_REJOIN]}], None),
        ([{"duties": [NO_ROUTE]}], "c"),
        ([{"duties": [NO_ROUTE]}, {"detour": "c"}], None),
        ([{"duties": [NO_ROUTE]}, {"duties": [NO_ROUTE], "detour": "c"}], "d"),
        ([{"duties": [NO_ROUTE], "detour": node} for node in ("", "c", "d")], None),
    ],
)
def test_one_policy_decides_on_repeats(runs, expected):
    assert next_repeat(*(run(**shown) for shown in runs)) == expected


def unexplained_loss():
    lossy = run(reused=True, lost=1)
    return replace(lossy, outcome=replace(lossy.outcome, by_design=False))


def test_a_remaining_risk_in_a_reused_lab_is_expected():
    assert next_repeat(run(reused=True, outage_s=11), unavoidable="there is one proxy") is None
    assert next_repeat(unexplained_loss(), unavoidable="there is one proxy") is RepeatReason.REUSED_LAB


def test_a_loss_that_the_configuration_explains_needs_no_new_lab():
    assert next_repeat(run(reused=True, lost=1)) is None
    assert next_repeat(unexplained_loss()) is RepeatReason.REUSED_LAB


def test_a_detour_is_another_experiment():
    (case,) = state_of(run([NO_ROUTE]), run(detour="c")).cases
    assert (
        len(case.first.judging(FindingKind.SLOW_RECOVERY))
        == len(case.first.judging(FindingKind.LOST_WRITES))
        == 1
    )
    assert verdict(run(stalled=True), run(detour="c")) == "unknown"


@pytest.mark.parametrize(
    ("shown", "count", "plan", "is_repeated"),
    [
        ({"lost": 1}, 2, {}, True),
        ({"failover": False}, 1, {}, True),
        ({"lost": 1}, 3, {}, False),
        ({"lost": 1, "stalled": True}, 2, {}, False),
        ({"lost": 1}, 1, {"rpo_writes": 1}, False),
        ({"outage_s": 11}, 1, {}, False),
    ],
)
def test_only_a_severe_finding_gets_optional_repeats(shown, count, plan, is_repeated):
    (finding,) = state_of(*[run(**shown)] * count, **plan).cases[0].findings()
    pending = repeat_for_frequency(finding)
    assert (pending and pending.is_extra) is (is_repeated or None)


def test_a_fix_is_run_again_while_its_proof_is_open():
    trial = state_of(run()).cases[0].first
    pending = repeat_for_proof(Attempt(Proof.OPEN, "", trial))
    assert (pending.repeat, pending.is_extra) == (RepeatReason.CONFIRMATION, False)
    assert repeat_for_proof(Attempt(Proof.VERIFIED, "", trial)) is None


def test_an_assessment_gives_up_only_if_nothing_ever_starts():
    histories = [error()], [error(), error()], [error(64)], [error(file="a.yml")], [error(), run()]
    assert [cannot_start(state_of(*records).cases) for records in histories] == [
        False,
        True,
        True,
        True,
        False,
    ]
    assert next_repeat(error(64)) is None


def test_a_journal_cut_at_any_byte_keeps_its_complete_records_and_takes_more(tmp_path, monkeypatch):
    monkeypatch.setattr("os.fsync", lambda _descriptor: None)
    monkeypatch.setattr("outlast._internal.assess.record.hide", str)
    rng = random.Random(0)
    records = [random_run(rng), random_run(rng)]
    later = error(message="später")
    journal = open_journal(tmp_path)
    ends = []
    for record in records:
        journal.append(record)
        ends.append(journal.path.stat().st_size - len("\n"))
    content = journal.path.read_bytes()
    for size in range(len(content) + 1):
        journal.path.unlink()
        journal.path.write_bytes(content[:size])
        open_journal(tmp_path).append(later)
        complete = [record for record, end in zip(records, ends, strict=True) if end <= size]
        assert open_journal(tmp_path).records == [*complete, later]


def test_a_damaged_record_is_an_error_and_is_not_skipped(tmp_path):
    journal = open_journal(tmp_path)
    journal.append(run(lost=1))
    journal.path.write_bytes(journal.path.read_bytes()[1:])
    with pytest.raises(HistoryError, match="line 1 is not a valid record"):
        open_journal(tmp_path)


def test_the_journal_holds_no_secret(tmp_path):
    journal = open_journal(tmp_path)
    journal.append(error(message=f"cannot connect with password={SECRET}", hint=f"PGPASSWORD={SECRET}"))
    journal.append(run([replace(NO_REJOIN, reason=f"pg_rewind: postgresql://app:{SECRET}@db1 failed")]))
    assert SECRET not in journal.path.read_text()
    assert "pg_rewind" in open_journal(tmp_path).records[1].outcome.duties[0].reason

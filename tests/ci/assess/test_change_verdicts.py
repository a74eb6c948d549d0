"""Which findings of a rehearsal count against a change, and against a fix's steps. The labs are scripted."""

import contextlib
import shutil
from pathlib import Path

import pytest
from changed_files import PATRONI, SERVERS, change, sound_cluster
from scripted_assessment import skip_the_start
from scripted_labs import Happening, ScriptedLabs

from outlast._internal.assess.planning import planner
from outlast._internal.assess.planning.arguments import AssessArguments
from outlast._internal.assess.planning.listener import AssessmentListener
from outlast._internal.assess.report.lead import headline
from outlast._internal.assess.runner import PlanRunner
from outlast._internal.assess.selection import FailureSelection
from outlast._internal.results.history.assessment import FindingKind

RESTART = (SERVERS, "", "shared_buffers = 48MB\n")
POWER_OFF, CONTROL, BACK = "rollout-power-off", "rollout-control", "rollout-back"


@pytest.fixture
def assess(monkeypatch):
    async def run(script, **arguments):
        labs = ScriptedLabs(script)
        monkeypatch.setattr(planner, "local_labs", lambda *_: contextlib.nullcontext(lambda _stores: labs))
        skip_the_start(monkeypatch)
        stated = AssessArguments(seed=1, rto=60, no_simulate=True, **arguments)
        async with planner.Planner(stated, AssessmentListener()).planned() as plan:
            assessment = await PlanRunner(plan, lambda _line: None).run()
        return assessment, [drill.name for drill, _spec in labs.runs]

    return run


@pytest.fixture
def rehearse(assess, tmp_path):
    async def run(happenings, *edits, manager="repmgr"):
        new = sound_cluster(manager, tmp_path)
        old = shutil.copytree(new, tmp_path / "today")
        change(new, *edits)
        return await assess(
            lambda drill, _spec: happenings.get(drill.name, Happening()),
            sources=(str(new),),
            from_=str(old),
            only=("rollout",),
        )

    return run


async def test_a_sound_change_gets_a_measured_runbook(rehearse):
    assessment, runs = await rehearse({}, RESTART)
    assert (assessment.selected_verdict, runs) == ("pass", ["rollout", POWER_OFF, BACK])
    steps = (*assessment.rollout.steps, *assessment.rollout.way_back)
    assert {(step.state, step.downtime_s) for step in steps if step.command} == {("worked", 0.5)}
    assert headline(assessment).startswith(f"All {len(assessment.rollout.steps)} steps of the change worked")
    assert "With a power failure between two steps, it was 1.0 s." in headline(assessment)
    runbook = Path(assessment.rollout.runbook_file).read_text()
    assert all(step.command in runbook for step in steps)


async def test_a_failed_step_ends_the_rehearsal_and_leaves_no_commands(rehearse):
    assessment, runs = await rehearse({"rollout": Happening(failing_command=4)}, RESTART)
    assert (assessment.verdict, runs) == ("fail", ["rollout"])
    assert [finding.kind for finding in assessment.findings] == [FindingKind.STEP_FAILED]
    assert [step.state for step in assessment.rollout.steps[:3]] == ["worked", "failed", "not rehearsed"]
    assert not any(step.command for step in assessment.rollout.steps)
    assert "at step 2 of" in headline(assessment) and not assessment.rollout.runbook_file


@pytest.mark.parametrize(
    ("changed", "control", "verdict"),
    [
        (Happening(rejoins=False), Happening(rejoins=False), "pass"),
        (Happening(rejoins=False), Happening(), "fail"),
        (Happening(rejoins=False), Happening(took_effect=False), "unknown"),
        (Happening(outage_s=120), Happening(outage_s=70), "fail"),
    ],
)
async def test_a_power_off_counts_only_if_the_earlier_files_do_better(rehearse, changed, control, verdict):
    assessment, runs = await rehearse({POWER_OFF: changed, CONTROL: control}, RESTART)
    assert assessment.selected_verdict == verdict
    assert CONTROL in runs


NO_SYNC = (PATRONI, "synchronous_mode: true", "synchronous_mode: false")
UNFLUSHED = (PATRONI, "\n  parameters:\n", "\n  parameters:\n    synchronous_commit: remote_write\n")
SYNC_LAPSED = {"feature": "synchronous", "level": 0, "restored": True}
SYNC_LOST = {**SYNC_LAPSED, "restored": False}
WAS_UNFLUSHED = {**SYNC_LAPSED, "level": 1, "setting": ["synchronous_commit", "remote_write"]}


@pytest.mark.parametrize(
    ("edit", "lost", "verdict"),
    [
        (NO_SYNC, [SYNC_LOST], "pass"),
        (NO_SYNC, [SYNC_LOST, WAS_UNFLUSHED], "fail"),
        (UNFLUSHED, [WAS_UNFLUSHED], "pass"),
        (UNFLUSHED, [WAS_UNFLUSHED, SYNC_LAPSED], "fail"),
        (UNFLUSHED, [WAS_UNFLUSHED, {**WAS_UNFLUSHED, "setting": ["fsync", "off"]}], "fail"),
        (NO_SYNC, [SYNC_LOST, {**SYNC_LOST, "feature": "archiving"}], "fail"),
        ((PATRONI, "synchronous_mode_strict: true", "synchronous_mode_strict: false"), [SYNC_LOST], "fail"),
    ],
)
async def test_a_change_may_end_synchronous_replication_only_on_purpose(rehearse, edit, lost, verdict):
    assessment, _runs = await rehearse({"rollout": Happening(lost_features=lost)}, edit, manager="patroni")
    assert assessment.selected_verdict == verdict
    assert assessment.rollout.has_runbook == (verdict == "pass")


@pytest.mark.parametrize("has_way_back", [True, False])
@pytest.mark.parametrize(("edit", "lapse"), [(NO_SYNC, SYNC_LAPSED), (UNFLUSHED, WAS_UNFLUSHED)])
async def test_the_way_back_must_restore_synchronous_replication(rehearse, edit, lapse, has_way_back):
    back = Happening(lost_features=[{**lapse, "restored": has_way_back}])
    assessment, _runs = await rehearse({BACK: back}, edit, manager="patroni")
    assert assessment.selected_verdict == "pass"
    assert bool(assessment.rollout.way_back) == has_way_back


async def test_a_window_that_no_order_avoids_is_named(rehearse):
    lower = (SERVERS, "", "max_connections = 60\n")
    assessment, runs = await rehearse({POWER_OFF: Happening(rejoins=False)}, lower)
    assert assessment.selected_verdict == "pass"
    assert assessment.findings[0].excuse.startswith("No order of the steps avoids this")
    assert CONTROL not in runs


@pytest.mark.parametrize(
    ("back", "verdict"),
    [
        (Happening(failing_command=-1), "pass"),
        (Happening(failing_command=0), "fail"),
        (Happening(lost=3), "fail"),
    ],
)
async def test_a_way_back_that_fails_is_withdrawn(rehearse, back, verdict):
    assessment, _runs = await rehearse({BACK: back}, RESTART)
    assert assessment.selected_verdict == verdict
    assert assessment.rollout.way_back == ()
    assert bool(assessment.rollout.no_way_back) == (verdict == "pass")


async def test_a_window_of_a_proxy_excuses_no_node(rehearse):
    pooler = ("pool/**/pgbouncer.ini", "[pgbouncer]\n", "[pgbouncer]\nlisten_backlog = 256\n")
    assessment, _runs = await rehearse({POWER_OFF: Happening(rejoins=False)}, RESTART, pooler)
    assert any(step.window for step in assessment.rollout.steps)
    assert assessment.selected_verdict == "fail"


async def test_a_value_that_only_this_machine_cannot_give_is_untested(rehearse):
    assessment, runs = await rehearse({}, (SERVERS, "", "shared_buffers = 4000GB\n"))
    assert (assessment.selected_verdict, runs) == ("unknown", [])
    assert "shared_buffers = 4000GB" in assessment.rollout.not_rehearsed


async def test_unchanged_files_need_no_run(rehearse):
    assessment, runs = await rehearse({})
    assert (assessment.selected_verdict, runs) == ("pass", [])
    assert headline(assessment).startswith("No setting has changed")


async def test_a_change_without_a_safe_order_fails_without_a_run(rehearse):
    assessment, runs = await rehearse({}, (PATRONI, "scope: ", "scope: other-"), manager="patroni")
    assert (assessment.verdict, runs) == ("fail", [])
    assert "moves Patroni's keys" in assessment.rollout.obstacle


@pytest.mark.parametrize("have_worked", [True, False])
async def test_a_fix_is_verified_only_if_its_steps_work(assess, tmp_path, monkeypatch, have_worked):
    def script(drill, spec):
        if drill.name == "rollout":
            assert spec.sync == "off"
            return Happening(failing_command=None if have_worked else -1)
        return Happening(lost=5 * (spec.sync == "off"))

    files = sound_cluster("patroni", tmp_path)
    change(files, (PATRONI, "synchronous_mode: true", "synchronous_mode: false"))
    monkeypatch.setattr(
        FailureSelection, "lists", lambda _self, failure, _all: failure.drill.name == "primary-partition"
    )
    assessment, runs = await assess(script, sources=(str(files),))
    fix = assessment.recommendation
    assert (fix.verified, fix.steps_rehearsed, runs.count("rollout")) == (have_worked, have_worked, 1)
    commands = [step for part in fix.changes for step in part.steps if "run as root" in step]
    assert bool(commands) == have_worked
    assert not any(step.startswith("(untested)") for step in commands)

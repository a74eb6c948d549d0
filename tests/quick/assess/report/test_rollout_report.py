"""Every report shows how a change fared, and the runbook has exactly the rehearsed commands."""

import io
import json
import subprocess
import sys
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree

import pytest
from assessments import SYNC, failing_assessment
from rich.console import Console
from rollouts import (
    CHANGE,
    COMMAND,
    EDIT,
    ERROR,
    EXCUSE,
    RESTART,
    ROLLOUT,
    excused_assessment,
    failed_step_assessment,
    rehearsed_assessment,
)

from outlast._internal.assess.change.results import measured_steps
from outlast._internal.assess.outcome import CommandOutcome
from outlast._internal.assess.report import document, html, junit, print_assessment
from outlast._internal.assess.report.lead import headline
from outlast._internal.assess.report.plan import print_plan
from outlast._internal.assess.report.rollout import print_rollout
from outlast._internal.assess.report.stored_files import write_report_files
from outlast._internal.assess.report.terminal import markdown, print_assessment_summary
from outlast._internal.results.history.assessment import RecoveryObjectives
from outlast._internal.results.history.assessment_plan import AssessmentPlan
from outlast._internal.results.history.assessment_store import load_assessment, save_assessment
from outlast._internal.results.history.rollout import Rollout, RunbookStep

BLOCKED = Rollout(source="old", changes=(CHANGE,), obstacle="Patroni's keys move")
TOO_BIG = Rollout(source="old", not_rehearsed="A host is added")
UNREHEARSED = RunbookStep(title="Reload HAProxy", hosts=("lb1",), command="systemctl reload haproxy")


def printed(function, *arguments, **options):
    console = Console(file=io.StringIO(), width=80, color_system=None)
    function(console, *arguments, **options)
    return console.file.getvalue()


def closing(assessment):
    lines = printed(print_assessment_summary, assessment, "last").splitlines()
    starts = [i for i, line in enumerate(lines) if line.startswith(("FAIL", "PASS", "PARTIAL", "UNKNOWN"))]
    return lines[starts[-1] :]


def views(assessment):
    terminal = printed(print_assessment, assessment), printed(print_assessment_summary, assessment, "last")
    return [*terminal, markdown(assessment), html(assessment), junit(assessment)]


def change_case(assessment):
    case = ElementTree.fromstring(junit(assessment)).find(".//testcase[@name='steps of the change']")
    return [child.tag for child in case if child.tag != "system-out"]


def test_the_plan_names_each_change_and_step_and_keeps_the_commands_for_verbose():
    brief = printed(print_rollout, ROLLOUT)
    assert "max_connections: 200 -> 100" in brief and "Needs a restart" in brief and CHANGE.note in brief
    assert "2. db1, db2: Restart PostgreSQL. (worked, downtime 2.5 s)" in brief
    assert "systemctl" not in brief and "-v" in brief
    assert "\nEND\nsystemctl restart patroni\n" in printed(print_rollout, ROLLOUT, verbose=True)


def test_steps_that_were_not_rehearsed_are_marked():
    assert "Steps, in order (not rehearsed)" in printed(print_rollout, Rollout(steps=(UNREHEARSED,)))
    partly = replace(ROLLOUT, steps=(EDIT, UNREHEARSED))
    assert "Reload HAProxy. (not rehearsed)" in printed(print_rollout, partly)
    assert headline(rehearsed_assessment(partly)).startswith("1 of the change's 2 steps worked")


def test_a_dry_run_prints_the_change():
    plan = AssessmentPlan(
        cluster="", objectives=RecoveryObjectives(), failures=(), not_tested=(), rollout=BLOCKED
    )
    assert BLOCKED.obstacle in printed(print_plan, plan)


def test_printing_a_plan_does_not_import_the_other_reports():
    code = "import sys, outlast._internal.assess.report.rollout; print(*sys.modules)"
    modules = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    assert "outlast._internal.assess.report.summary" not in modules


@pytest.mark.parametrize(
    ("assessment", "expected", "in_junit"),
    [
        (
            rehearsed_assessment(),
            "All 3 steps of the change worked, and the longest downtime in a step was 2.5 s.",
            [],
        ),
        (failed_step_assessment(), f"The change failed at step 2 of 3: {ERROR}.", ["failure"]),
        (
            rehearsed_assessment(BLOCKED, verdict="fail", selected_verdict="fail", tested=()),
            "Outlast has no safe steps for this change. Patroni's keys move.",
            ["failure"],
        ),
        (
            rehearsed_assessment(TOO_BIG, selected_verdict="unknown", tested=()),
            "There is no verdict: Outlast cannot rehearse this change. A host is added.",
            ["error"],
        ),
        (rehearsed_assessment(Rollout(source="old"), tested=()), "No setting has changed since old.", []),
        (
            rehearsed_assessment(Rollout(steps=(UNREHEARSED,)), selected_verdict="unknown", tested=()),
            "The change has 1 step, and none was rehearsed. There is no verdict",
            ["skipped"],
        ),
    ],
)
def test_the_headline_and_junit_say_how_the_change_fared(assessment, expected, in_junit):
    assert headline(assessment).startswith(expected)
    assert change_case(assessment) == in_junit
    assert not any("no fix" in view.lower() or "None verified" in view for view in views(assessment))


def test_the_summary_names_the_failed_step_and_fits_the_screen():
    assert "  Step 2  db1, db2: Restart PostgreSQL." in closing(failed_step_assessment())
    long = "It takes a great many words to describe this. " * 9
    steps = tuple(replace(RESTART, window=f"{number} {long}") for number in range(30))
    rollout = replace(ROLLOUT, steps=steps, no_way_back=long, notes=(long,) * 5, runbook_file="/runbook.md")
    lines = closing(excused_assessment(rollout=rollout))
    assert len(lines) <= 22 and max(map(len, lines)) <= 80
    assert "  Runbook /runbook.md" in lines and any("All 30 steps" in line for line in lines)


def test_a_steps_error_names_its_host_and_does_not_repeat_its_title():
    worked = CommandOutcome(has_worked=True, duration_s=1.0)
    failed = replace(worked, has_worked=False, error="step 1 (Edit (once)) on db2 exited with status 1: no")
    (step,) = measured_steps([EDIT], [worked, failed])
    assert step.error == "the command on db2 exited with status 1: no"


def test_an_excused_finding_is_neither_accepted_nor_failed_nor_survived():
    assessment = excused_assessment()
    assert "passed 1 of 2" in headline(assessment)
    for view in views(assessment):
        assert "not counted" in view and EXCUSE in " ".join(view.split())
        assert not any(words in view for words in ("RPO accepts", "accepted", "[FAIL]", "<failure"))


def test_the_runbook_has_the_exact_commands_the_figures_and_the_way_back(tmp_path):
    assessment = write_report_files(excused_assessment(store=str(tmp_path)))
    text = Path(assessment.rollout.runbook_file).read_bytes().decode()
    assert f"\n``````sh\n{COMMAND}\n``````\n" in text
    assert "db1, then db2" in text and "worked, downtime 2.5 s" in text
    assert "During steps 2 to 3, new logins fail. In the rehearsal, that lasted 8.0 s." in text
    assert "the lab changes its clients" in text and EXCUSE in text and "Back, step 1 of 1" in text


def test_the_runbook_leaves_out_a_way_back_that_failed(tmp_path):
    rollout = replace(ROLLOUT, way_back=(replace(UNREHEARSED, state="failed", error="lb1: no such unit"),))
    assessment = write_report_files(rehearsed_assessment(rollout, store=str(tmp_path)))
    text = Path(assessment.rollout.runbook_file).read_text()
    assert "no such unit" in text and UNREHEARSED.command not in text


@pytest.mark.parametrize("rollout", [replace(ROLLOUT, failure="It lost writes"), BLOCKED, Rollout()])
def test_no_runbook_remains_for_steps_that_are_known_to_fail(tmp_path, rollout):
    (tmp_path / "runbook.md").write_text("from before the assessment was resumed")
    assessment = write_report_files(rehearsed_assessment(rollout, store=str(tmp_path)))
    assert assessment.rollout.runbook_file == "" and not (tmp_path / "runbook.md").exists()


def test_the_users_text_stays_text(tmp_path):
    text = "[red]<img src=x>[a](b)\x1b[2J"
    change = replace(CHANGE, setting=text, hosts=(text,), file=text, old=text, note=text)
    step = replace(EDIT, title=text, hosts=(text,), window=text, stand_in=text, error=text)
    rollout = Rollout(source=text, changes=(change,), steps=(step,), no_way_back=text, notes=(text,))
    assessment = write_report_files(rehearsed_assessment(rollout, store=str(tmp_path)))
    terminal = printed(print_assessment, assessment, verbose=True)
    assert "[red]<img" in terminal and "\x1b" not in terminal
    assert "<img" not in html(assessment)
    for page in (markdown(assessment), Path(assessment.rollout.runbook_file).read_text()):
        assert "<img" not in page.replace("\\<", "") and "[a](b)" not in page


def test_a_change_survives_the_store_and_is_in_the_json(tmp_path):
    assessment = excused_assessment(recommendation=replace(SYNC, steps_rehearsed=True))
    save_assessment(tmp_path, assessment)
    assert load_assessment(tmp_path) == assessment
    assert json.loads(json.dumps(document(assessment)))["rollout"]["steps"][1]["command"] == COMMAND


@pytest.mark.parametrize(
    ("steps_rehearsed", "words"),
    [(True, "worked in a rehearsal"), (False, "failed in a rehearsal"), (None, "were not rehearsed")],
)
def test_a_fix_says_whether_its_steps_were_rehearsed(steps_rehearsed, words):
    fix = replace(SYNC, steps_rehearsed=steps_rehearsed)
    finding = replace(failing_assessment().findings[-1], remedy=fix)
    for view in views(failing_assessment(findings=(finding,), recommendation=fix)):
        assert f"The steps for a running cluster {words}." in view


def test_the_json_lists_changes_and_steps_by_host():
    shown = document(rehearsed_assessment(replace(ROLLOUT, steps=(EDIT, UNREHEARSED))))
    change = {
        "file": CHANGE.file,
        "setting": "max_connections",
        "before": "200",
        "after": "100",
        "needs": "restart",
    }
    assert shown["changes"] == [{"host": "db1", **change}, {"host": "db2", **change}]
    steps = [(step["host"], step["downtime_s"], step["is_rehearsed"]) for step in shown["runbook"]]
    assert steps == [("db1", 0.1, True), ("db2", 0.1, True), ("lb1", None, False)]


def test_the_json_has_no_runbook_of_steps_that_failed_and_no_changes_without_from():
    assert document(failed_step_assessment())["runbook"] == []
    assert document(failing_assessment())["changes"] == []

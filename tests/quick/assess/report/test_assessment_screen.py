"""The output of an assessment ends with a summary that fits one screen, and that counts whatever did not recover."""

import io
import shlex
import subprocess
from dataclasses import replace

import pytest
from assessments import LOSS, STORE, SUSPECT, SWITCHOVER, SYNC, failing_assessment, stuck_pooler_assessment
from rich.console import Console

from outlast._internal.assess.report import html, junit, print_assessment
from outlast._internal.assess.report.summary import answer
from outlast._internal.assess.report.terminal import print_assessment_summary
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.frontends.cli.assess import table
from outlast._internal.frontends.cli.assess.table import AssessProgress
from outlast._internal.results.history.assessment import ConfigChange, FindingKind, UntestedItem
from outlast._internal.results.history.comparison import ComparedMeasure, MeasureKind
from outlast._internal.results.history.review import ReviewItem
from outlast._internal.translate.compose.editing import BEFORE_RECREATE, RECREATE

SLOW = FindingKind.SLOW_RECOVERY
LONG = "The cluster does something that takes a great many words to describe in full. " * 4
DIFF = SYNC.changes[0].diff
RISK = replace(
    SWITCHOVER,
    name="proxy-power-off",
    title="The proxy loses power",
    outage_s=92.0,
    outage_ended=False,
    meets_rto=None,
    remaining_risk="no other host runs a proxy",
    note="a remaining risk: no other host runs a proxy",
)
ACCEPTED = replace(
    SWITCHOVER,
    name="blip",
    title="A blip",
    outage_s=70.0,
    meets_rto=False,
    accepted=True,
    accepted_kinds=(SLOW,),
)
PASSING = failing_assessment(verdict="pass", findings=(), tested=(SWITCHOVER,), recommendation=None)


def summary(assessment, *, is_terminal=False, width=200):
    console = Console(file=io.StringIO(), width=width, force_terminal=is_terminal, color_system=None)
    print_assessment_summary(console, assessment, "last")
    return console.file.getvalue()


def closing(assessment, **options):
    """Return the lines from the verdict to the end."""
    lines = summary(assessment, **options).splitlines()
    return lines[max(index for index, line in enumerate(lines) if line.startswith(("FAIL", "PASS"))) :]


def long_list(failed):
    """Return an assessment of 30 failures and their fix, with much to say in every section."""
    rows = [
        replace(SWITCHOVER, name=f"standby-away-then-primary-lost-{number}", title=f"{number}. {LONG[:90]}")
        for number in range(28)
    ]
    bad = {
        "acked_lost": 2410,
        "outage_s": 92.0,
        "outage_ended": False,
        "meets_rpo": False,
        "meets_rto": False,
    }
    before = [replace(row, **bad, fails_with=(LOSS.kind, FindingKind.NO_REJOIN)) for row in rows[:failed]]
    steps = tuple(f"On db1, run as root: ( set -e\nstep {number}\n)" for number in range(20))
    change = replace(SYNC, cost=LONG, result=LONG, changes=(ConfigChange("patroni.yml", DIFF, steps),))
    findings = [replace(LOSS, failure=row.title, remedy=None, no_remedy=LONG) for row in before]
    return failing_assessment(
        verdict="fail" if failed else "pass",
        tested=(*before, *rows[failed:], RISK, ACCEPTED),
        tested_with_fix=(*before[:2], *rows[min(2, failed) :], RISK, ACCEPTED) if failed else (),
        findings=(*findings, *[replace(SUSPECT, failure=LONG)] * 5),
        recommendation=change if failed else None,
        patch_file=f"{STORE}/fix.patch",
        page=f"{STORE}/report.html",
        review=tuple(
            ReviewItem(file="db1.yml", line=1, severity="warning", summary=f"{n} {LONG}") for n in range(9)
        ),
        differences=tuple(LabDifference(file="db1.yml", yours=f"hook {n}", lab=LONG) for n in range(12)),
        differences_accepted=True,
        warnings=(LONG,) * 6,
        not_tested=tuple(UntestedItem(LONG, f"reason {number}") for number in range(9)),
        versions={"postgresql": "18.4", "patroni": "4.1.5", "etcd": "3.5.16", "haproxy": "3.0.11"},
        unobserved=LONG[:150],
    )


@pytest.mark.parametrize("is_terminal", [True, False])
@pytest.mark.parametrize("failed", [0, 3, 12, 28])
def test_the_closing_summary_of_thirty_failures_fits_80_by_20(failed, is_terminal):
    lines = closing(long_list(failed), is_terminal=is_terminal)
    assert len(lines) <= 20 and max(map(len, lines)) <= 80
    assert "1 remaining risk and 1 accepted failure" in " ".join(" ".join(lines).split())
    assert any(line.endswith("report.html") for line in lines)


def test_the_output_ends_with_the_verdict_the_cause_its_line_the_fix_and_the_next_command():
    assert closing(stuck_pooler_assessment()) == [
        "FAIL  After a failover to pg-node-2, PgBouncer on pg-node-2 let no client",
        "      through, so all writes stopped for more than 69.5 s. 1 of 2 tests failed.",
        "",
        "  Cause   PgBouncer on pg-node-2 failed a probe.",
        "  Log     pg-node-2 pgbouncer: closing because: server refused SSL",
        "  Line    pg-node-2/pgbouncer.ini:4",
        "          server_tls_sslmode = require",
        "          This line is absent on pg-node-1.",
        "  Fix     Verified: sync=on.",
        "          A running cluster also needs the steps in the report.",
        f"  Page    {STORE}/report.html",
        "  Details outlast report last",
        "  Next    git apply --unidiff-zero \\",
        f"          {STORE}/fix.patch",
    ]


def test_a_command_that_is_broken_into_rows_means_the_same_to_a_shell():
    arguments = [
        "outlast",
        "assess",
        "my files/db 1.yml",
        "--only",
        "x" * 50,
        "--set",
        "a='b' \"c\"",
        "--seed",
        "7",
    ]
    finding = replace(LOSS, remedy=None, replay=shlex.join(arguments))
    text = "\n".join(closing(failing_assessment(findings=(finding,), recommendation=None)))
    command = text.partition("Retest")[2].partition("\n  Next")[0].strip()
    echoed = subprocess.run(
        ["sh", "-c", f"printf '%s\\n' {command}"], capture_output=True, text=True, check=True
    )
    assert "\\\n" in command and echoed.stdout.splitlines() == arguments


def test_a_pass_says_each_thing_once():
    rows = tuple(replace(SWITCHOVER, name=f"failure-{number}") for number in range(9))
    text = summary(replace(PASSING, tested=rows))
    assert text.count("1.6 s") == text.count("9") == 1 and len(text.strip().splitlines()) <= 5


def test_no_table_overflows_80_columns_or_breaks_a_name():
    name = "read-only-old-primary"
    measure = ComparedMeasure(MeasureKind.WRITES, "insert order_lines", 0, 14, 15, "different")
    failure = replace(SWITCHOVER, name=name, compared=(measure,), fails_with=(FindingKind.PROGRAM_ERROR,))
    assessment = failing_assessment(
        program="python app.py",
        tested=(failure, SWITCHOVER),
        tested_with_fix=(replace(failure, acked_lost=123_456, outage_s=1234.0),),
    )
    text = summary(assessment, is_terminal=True, width=80)
    assert max(map(len, text.splitlines())) <= 80
    assert text.count("read-only") == text.count(name) > 1


def test_a_verdict_that_is_missing_is_explained_before_the_summary():
    assessment = replace(PASSING, verdict="unknown", warnings=("The cluster does not start:\nno such role",))
    assert "no such role" in summary(assessment).partition("UNKNOWN")[0]


def test_rows_that_passed_are_collapsed_and_the_full_report_has_them_all():
    assessment = long_list(3)
    words = " ".join(summary(assessment).split())
    assert "25 more passed none up to 1.6 s passed, up to 1.6 s" in words
    assert words.count("2,410 writes [FAIL]") == 3
    console = Console(file=io.StringIO())
    print_assessment(console, assessment)
    assert all(row.title.strip() in console.file.getvalue() for row in assessment.tested)


def test_a_failure_that_only_the_fix_breaks_keeps_its_row():
    assessment = long_list(1)
    broken = replace(assessment.tested[9], outage_s=99.0, fails_with=(SLOW,))
    after = tuple(broken if row.name == broken.name else row for row in assessment.tested_with_fix)
    assert "no loss, 99.0 s [FAIL]" in summary(replace(assessment, tested_with_fix=after))


def test_a_pass_counts_a_remaining_risk_and_gives_its_reason():
    assessment = replace(PASSING, tested=(SWITCHOVER, RISK))
    assert answer(assessment) == (
        "This configuration passed 1 of 2 tests, with 1 remaining risk; otherwise, the longest "
        "downtime was 1.6 s."
    )
    assert "No other host runs a proxy" in summary(assessment) and ">92.0 s" in summary(assessment)
    assert RISK.remaining_risk in html(assessment)


def test_a_pass_says_what_the_lab_did_for_the_cluster():
    assessment = replace(PASSING, assumed=("a unit restarts Patroni",))
    for report in (summary(assessment), html(assessment), junit(assessment)):
        assert "unit restarts Patroni" in report


def test_a_brief_failure_shows_the_recovery_after_the_healing():
    assessment = replace(PASSING, tested=(replace(SWITCHOVER, outage_s=48.0, recovery_s=8.0),))
    assert "downtime after a fault had ended was 8.0 s" in answer(assessment)
    note = "Only the downtime after the fault had ended counts in this test, and that was 8.0 s."
    assert f"48.0 s [a] [a] {note}" in " ".join(summary(assessment).split())
    assert "48.0\N{NO-BREAK SPACE}s <sup>[a]</sup>" in html(assessment) and note in html(assessment)


@pytest.mark.parametrize("as_json", [False, True])
def test_an_early_verdict_leaves_stdout_to_the_json(capsys, monkeypatch, as_json):
    # Other tests' commands leave their options on the shared consoles.
    monkeypatch.setattr(table, "OUT", Console(width=100))
    monkeypatch.setattr(table, "ERR", Console(width=100, stderr=True))
    monkeypatch.setattr(table.MANNER, "quiet", False)
    AssessProgress().show_verdict(failing_assessment(), as_json=as_json)
    out, err = capsys.readouterr()
    printed, other = (err, out) if as_json else (out, err)
    assert printed.startswith(f"FAIL  {LOSS.failure}: {LOSS.summary}.") and not other


def test_every_report_prints_the_dry_run_once_and_above_the_patch():
    fix = replace(SYNC, changes=(ConfigChange("compose.yml", DIFF, (*BEFORE_RECREATE, RECREATE)),))
    assessment = replace(long_list(3), recommendation=fix)
    console = Console(file=io.StringIO(), width=200)
    print_assessment(console, assessment)
    full_reports = [console.file.getvalue(), html(assessment)]
    assert "git apply" not in summary(assessment)
    for report in full_reports:
        assert report.count("--dry-run up") == 1
        assert report.index("docker inspect") < report.index("--dry-run up") < report.index("git apply")
        assert report.index("git apply") < report.index("--force-recreate")


@pytest.mark.parametrize("has_recovered", [True, False])
def test_accepting_downtime_is_suggested_only_for_a_program_that_recovered(has_recovered):
    failure = replace(SWITCHOVER, outage_ended=has_recovered, fails_with=(SLOW,))
    assessment = failing_assessment(program="python app.py", tested=(failure,))
    assert ("switchover:downtime" in summary(assessment)) is has_recovered


def test_the_summary_and_the_page_name_a_program_of_another_series():
    warning = "This ran on etcd 3.5.1 instead of your 3.6.4."
    assessment = replace(stuck_pooler_assessment(), version_warning=warning)
    assert f"  Version {warning}" in closing(assessment)
    assert warning in html(assessment) and warning in junit(assessment)


def test_a_translated_compose_project_ends_with_the_command_that_tests_its_images():
    command = "outlast assess --compose compose.yml"
    difference = LabDifference(file="compose.yml", yours="entrypoint", lab="the lab does not run it")
    blocked = replace(PASSING, verdict="unknown", differences=(difference,))
    translated = replace(
        blocked, warnings=(f"compose.yml is only translated; to test it, run:\n  {command}",)
    )
    assert command in str(summary(translated)) and "--accept" in str(summary(translated))
    assert "--compose" not in str(summary(blocked))

"""Every report shows the matrix of hosts and duties, and whatever the fix makes worse."""

import io
from dataclasses import replace
from xml.etree import ElementTree

import pytest
from assessments import LOSS, SWITCHOVER, SYNC, failing_assessment, nine_hosts
from duty_cells import duty_cell
from rich.console import Console

from outlast._internal.assess.report import document, html, junit, print_assessment
from outlast._internal.assess.report.duty_table import add_duty_table
from outlast._internal.assess.report.setbacks import setbacks
from outlast._internal.assess.report.terminal import print_assessment_summary
from outlast._internal.results.history.assessment import FindingKind
from outlast._internal.results.report.lines import Lines

TOURED = failing_assessment(
    coverage=nine_hosts(), findings=(replace(LOSS, summary="db2 refuses replication"),)
)


def printed(show, *arguments, **options):
    console = Console(file=io.StringIO())
    show(console, *arguments, **options)
    return " ".join(console.file.getvalue().split())


def matrix(coverage, width):
    console = Console(file=io.StringIO(), width=width, height=50, force_terminal=True, color_system=None)
    out = Lines(console)
    add_duty_table(out, coverage)
    out.print()
    return console.file.getvalue()


@pytest.mark.parametrize("width", [80, 100])
@pytest.mark.parametrize("suffix", ["", ".fra.example.com"])
def test_nine_hosts_fit_the_terminal_and_no_cell_is_lost(width, suffix):
    coverage = nine_hosts(suffix)
    text = matrix(coverage, width)
    assert max(map(len, text.splitlines())) <= width
    assert text.count("yes") == sum(cell.state == "proved" and not cell.downtime_s for cell in coverage)
    assert "2.5 s [a]" in text and "[a] by switchover" in text and text.count("FAIL [b]") == 2


def test_labels_stay_in_their_cells_if_there_is_room():
    text = matrix([cell for cell in nine_hosts() if cell.host.startswith("db")], 100)
    rows = "takes over as primary 21.4 s 22.0 s 2.5 s by switchover follows the new primary FAIL under db2"
    assert rows in " ".join(text.split())


@pytest.mark.parametrize(("prefix", "has_dashes"), [("", True), ("db", False)])
def test_every_view_explains_the_cells_that_it_has(prefix, has_dashes):
    coverage = [cell for cell in nine_hosts() if cell.host.startswith(prefix)]
    coverage = [cell for cell in coverage if has_dashes or cell.duty == "takes over"]
    assessment = failing_assessment(coverage=tuple(coverage))
    for report in (printed(print_assessment, assessment), html(assessment)):
        assert "A time means that the check passed" in report
        assert ("A dash means" in report) == has_dashes


def test_the_matrix_does_not_depend_on_the_order_of_the_steps():
    cells = [cell for cell in nine_hosts() if cell.host.startswith("db")]
    assert matrix(cells[::-1], 80) == matrix(cells, 80)


def test_a_guess_is_stated_once_and_marks_its_rows_even_if_they_are_folded():
    guessed = replace(SWITCHOVER, guesses=("the lab supplied patroni.service",))
    assessment = failing_assessment(tested=(guessed,) * 5)
    summary = printed(print_assessment_summary, assessment, "last")
    assert "All 5 passed [a]" in summary and guessed.guesses[0] in junit(assessment)
    page = html(assessment).replace("</a>", "").replace("<sup>", "").replace("</sup>", "")
    for report in (summary, printed(print_assessment, assessment), page):
        assert report.count("[a] Depends on a guess: the lab supplied patroni.service.") == 1
        assert report is summary or report.count(f"{guessed.title} [a]") == 5


def test_a_host_that_took_over_too_late_is_not_said_to_have_stayed_a_standby():
    late = duty_cell("db2", "takes over", "failed", "that took 56.0 s", downtime_s=56.0)
    never = duty_cell("db3", "takes over", "failed", "db3 was not promoted")
    finding = replace(LOSS, kind=FindingKind.NO_FAILOVER, by_design=False)
    coverage = (replace(late, step="partition"), replace(never, step="partition"))
    report = printed(print_assessment, failing_assessment(coverage=coverage, findings=(finding,)))
    assert "network: db3 did not take over, and" in report and "did not fail over to db3;" in report


def test_each_report_counts_the_duties_and_gives_a_shared_reason_once():
    terminal = printed(print_assessment, TOURED, verbose=True)
    for report in (terminal, html(TOURED)):
        assert (
            "must do: 30 passed, 2 failed, 1 accepted, 2 untested (of which 1 cannot be tested on this cluster)."
            in report
        )
        assert report.count("follows (db1, db3): db2 refuses replication. [test: tour-db2]") == 1
        assert "no LDAP server" in report
    assert terminal.count("refuses replication") == 1


def test_junit_fails_only_the_failed_duties_that_are_not_accepted():
    cases = ElementTree.fromstring(junit(TOURED)).findall(".//testcase[@classname='outlast.assess.duties']")
    failed = [case.get("name") for case in cases if case.find("failure") is not None]
    assert failed == ["follows (db1)", "follows (db3)"] and len(cases) == len(TOURED.coverage)
    assert sum(case.find("skipped") is not None for case in cases) == 3


def test_the_json_lists_the_cells():
    cell = {"host": "db1", "duty": "follows", "state": "failed", "reason": "db2 refuses replication"}
    assert cell.items() <= document(TOURED)["coverage"][1].items()


def test_a_row_that_the_fix_makes_worse_is_not_folded_although_it_passes():
    rows = [replace(SWITCHOVER, name=f"standby-{number}", outage_s=0.0) for number in range(17)]
    after = (replace(rows[0], outage_s=22.0), *rows[1:])
    assessment = failing_assessment(tested=tuple(rows), tested_with_fix=after, recommendation=SYNC)
    summary = printed(print_assessment_summary, assessment, "last")
    assert "standby-0 none 0.0 s no loss, 22.0 s [worse] 16 more passed" in summary
    for report in (summary, printed(print_assessment, assessment), html(assessment), junit(assessment)):
        assert "standby-0: downtime rises from 0.0 s to 22.0 s" in report
    assert list(document(assessment)["worse_with_fix"]) == ["standby-0"]


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        ({"outage_s": 0.1}, {"outage_s": 2.0}, None),
        ({"outage_s": 30.0}, {"outage_s": 35.0}, None),
        ({"outage_s": 9.0, "outage_ended": False}, {"outage_s": 30.0}, None),
        ({}, {"outage_ended": False}, "the outage no longer ends by itself"),
        ({}, {"acked_lost": 3}, "3 writes lost instead of none"),
        ({}, {"accepted_kinds": (FindingKind.NO_REJOIN,)}, "a node does not rejoin"),
    ],
)
def test_a_failure_is_worse_only_beyond_the_variation_between_runs(before, after, expected):
    assessment = failing_assessment(
        tested=(replace(SWITCHOVER, **before),), tested_with_fix=(replace(SWITCHOVER, **after),)
    )
    assert setbacks(assessment).get(SWITCHOVER.name) == expected


def test_a_step_that_the_fix_lets_finish_is_not_worse():
    takeover = duty_cell("db3", "takes over", "proved", downtime_s=4.9, step="tour-db2-to-db3")
    serving = replace(takeover, duty="haproxy serves", state="failed", downtime_s=None)
    after = (replace(takeover, downtime_s=22.8), replace(serving, state="proved"))
    assert setbacks(replace(TOURED, coverage=(takeover, serving), coverage_with_fix=after)) == {}


def test_a_duty_is_worse_if_it_fails_or_takes_longer_but_not_if_it_has_yet_to_run():
    after = (
        duty_cell("db1", "takes over", "proved", downtime_s=40.0),
        duty_cell("db1", "rejoins", "failed", "pg_rewind failed"),
        duty_cell("db1", "follows", "failed"),
        duty_cell("db2", "follows"),
    )
    assert setbacks(replace(TOURED, coverage_with_fix=after)) == {
        "takes over (db1)": "downtime rises from 21.4 s to 40.0 s",
        "rejoins (db1)": "FAIL, pg_rewind failed",
    }


def test_a_report_defines_only_the_terms_that_it_uses():
    plain = failing_assessment()
    guessed = replace(plain, tested=(replace(SWITCHOVER, guesses=("the lab supplied HOST/etc/hosts",)),))
    assert "HOST stands for" not in printed(print_assessment, plain)
    assert "HOST stands for" in printed(print_assessment, guessed)

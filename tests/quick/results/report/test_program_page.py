"""The page of a program's run shows the outage that decided its verdict, and the program's own output."""

import re
from dataclasses import replace

import pytest
from pages import stored_run
from program_runs import BEFORE, SLOW, program

from outlast._internal.results.checkers.availability.command import CommandEnded
from outlast._internal.results.checkers.base import run_checker
from outlast._internal.results.checkers.programs.downtime import ProgramOutage
from outlast._internal.results.history.log_text import START_TIME_NS
from outlast._internal.results.history.store import load_run
from outlast._internal.results.report.html.page import run_page

OUTPUT = """\
1970-01-01 00:16:41.000000 ERROR: a harmless complaint at the start
1970-01-01 00:16:45.500000 Traceback (most recent call last):
1970-01-01 00:16:45.500000 OperationalError: the <connection> is lost
"""


def page_of(folder, history):
    findings = [run_checker(check, history, 30) for check in (ProgramOutage("command", 10.0), CommandEnded())]
    (folder / "logs").mkdir()
    (folder / "logs/program.log").write_text(OUTPUT)
    stored_run(folder, history, findings, notes={START_TIME_NS: 1000 * 10**9})
    return findings[0], run_page(*load_run(folder), folder)


@pytest.mark.parametrize(("commits", "sentence"), [(BEFORE, "had still not recovered"), (SLOW, "recovered")])
def test_the_events_the_lane_and_the_bar_all_have_the_outage_of_the_check(tmp_path, commits, sentence):
    outage, page = page_of(tmp_path, program(commits))
    downtime = f"{outage.value:.1f} s"
    assert outage.value > 10 and "Writes resumed" not in page
    assert f"Your program {sentence} after {downtime} of downtime." in page
    assert re.search(rf'title="your program: down · (at least )?{downtime}', page)
    assert f'<p class="sum">{downtime}</p>' in page


def test_the_logs_start_at_the_error_with_which_the_program_crashed(tmp_path):
    history = program(BEFORE, crashes=[5.5])
    error = history.ops.error.copy()
    error[-1] = 0
    ops = replace(
        history.ops, error=error, error_names=("exit code 1: OperationalError: the <connection> is lost",)
    )
    _, page = page_of(tmp_path, replace(history, ops=ops))
    decisive = re.search(r'<li id="run-line-1".*', page)[0]
    assert (
        "<time>5.50</time> <b>your program</b>" in decisive and "the &lt;connection&gt; is lost" in decisive
    )
    assert "Traceback" in page and "exited at 5.5 s" in page

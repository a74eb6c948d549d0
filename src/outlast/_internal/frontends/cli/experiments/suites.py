"""``outlast suite``: a suite of drills and checks, with one verdict."""

from __future__ import annotations

import shutil
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import click

from outlast._internal.base.config import split_overrides
from outlast._internal.experiments.suites.applicability import nothing_to_run
from outlast._internal.experiments.suites.suite import load_suite, run_suite
from outlast._internal.frontends.cli.console import ERR, OUT, Reporter
from outlast._internal.frontends.cli.differences import accept_option
from outlast._internal.frontends.cli.options import (
    RunOptions,
    as_it_is,
    bin_option,
    collect,
    duration_option,
    fast_forward_option,
    given,
    image_option,
    json_option,
    junit_option,
    keep_option,
    lab_option,
    profile_option,
    runtime_option,
    seed_option,
    set_option,
)
from outlast._internal.frontends.cli.output import (
    EXIT_CODES,
    MANNER,
    asynchronous,
    print_json,
    say,
)
from outlast._internal.frontends.cli.report_files import check_outputs, write_junit
from outlast._internal.postgres.workloads.drivers.kit import KIT
from outlast._internal.postgres.workloads.drivers.scorecard import print_scorecard, scorecard
from outlast._internal.postgres.workloads.drivers.scorecard_page import write_scorecard_page
from outlast._internal.results.history.store import load_run
from outlast._internal.results.report.html.write import write_page
from outlast._internal.results.report.junit import junit
from outlast._internal.results.report.literal import literal_text
from outlast._internal.results.report.run_report import RunReport
from outlast._internal.results.report.suite_report import MemberReport, SkippedReport, SuiteReport
from outlast._internal.results.report.terminal import print_brief, print_run, print_suite_verdict


@dataclass(frozen=True, slots=True)
class SuiteOptions(RunOptions):
    """The options of ``suite``. ``duration`` is the length of each drill's workload, as the user wrote it."""

    duration: str | None = None
    html_file: str | None = None
    only: str | None = None


class _TestPrinter:
    """Prints each test as it ends.

    Skipped tests are not printed until some test has run. If every test is skipped, the command reports a single
    error instead of the list.
    """

    def __init__(self) -> None:
        self._waiting: list[MemberReport] = []
        self._any_ran = False

    def show(self, member: MemberReport) -> None:
        self._waiting.append(member)
        self._any_ran = self._any_ran or not isinstance(member, SkippedReport)
        while self._any_ran and self._waiting:
            print_brief(OUT, self._waiting.pop(0))
        if MANNER.verbose and isinstance(member, RunReport):
            say("")
            print_run(OUT, member)
            say("")


@click.command()
@click.argument("name", metavar="NAME")
@collect(
    SuiteOptions,
    click.option(
        "--system",
        metavar="S",
        help="Preset or cluster file to run on. Default: the one that the suite specifies.",
    ),
    click.option("--only", metavar="NAME,...", help="Run only these tests of the suite."),
    profile_option,
    runtime_option,
    image_option,
    bin_option,
    seed_option(),
    duration_option,
    fast_forward_option,
    click.option(
        "--html",
        "html_file",
        metavar="FILE",
        help="Write an HTML page that compares the runs, or the scorecard for a driver suite.",
    ),
    junit_option,
    keep_option,
    lab_option,
    set_option,
    accept_option,
    json_option,
)
@asynchronous
async def suite(name: str, options: SuiteOptions) -> int:
    """Run the drills and checks of a suite one after another, and give one verdict.

    ``outlast ls suites`` lists the suites. Add -v for the full report of each drill.

    --keep leaves the last lab running, and every lab in which a test did not pass. --fast-forward applies only to the
    drills that power a node off; the others run in real time.
    """
    loaded = load_suite(name) if options.only is None else load_suite(name).only(options.only.split(","))
    check_outputs((), options.html_file, options.junit_file)
    overrides = options.overrides(duration=options.duration)
    as_it_is(options.lab, options.system is not None, split_overrides(overrides)[0])
    replay = [
        "outlast",
        "suite",
        name,
        *given(("--duration", options.duration), ("--only", options.only)),
        *options.words(),
    ]

    printer = _TestPrinter()
    with Reporter(f"suite {name}") as progress:
        request = options.request(replay, progress, overrides)
        report = await run_suite(loaded, request, (lambda _member: None) if options.as_json else printer.show)
    if not report.ran and not report.ended:
        shutil.rmtree(report.store)
        raise nothing_to_run(loaded, report.members, request)
    write_junit(options.junit_file, lambda: junit(report.members))
    card = scorecard(report.members)
    if options.as_json:
        print_json(report.to_document() | ({"scorecard": card.to_document()} if card.rows else {}))
    else:
        if card.rows:
            print_scorecard(OUT, card)
        print_suite_verdict(OUT, report)
    if card.rows or options.html_file is not None:
        ERR.print(literal_text(_write_html(report, options.html_file, is_scorecard=bool(card.rows))))
    return EXIT_CODES[report.verdict]


def _write_html(report: SuiteReport, file: str | None, *, is_scorecard: bool) -> str:
    """Write a suite's HTML page, by default to the last run's directory, and return a message for the user."""
    stores = [Path(member.store) for member in report.members if isinstance(member, RunReport)]
    if not stores:
        return f"did not write {file}, because no drill ran"
    path = Path(file) if file is not None else stores[-1] / "scorecard.html"
    if is_scorecard:
        write_scorecard_page(path, report, {driver.name: driver.snippets() for driver in KIT})
    else:
        write_page(path, [(load_run(store), store) for store in stores])
    return f"written: {path}"


COMMANDS: Final = (suite,)

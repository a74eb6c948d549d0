"""``outlast report``, and helpers that find stored runs by name."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Final

import click

from outlast._internal.assess.unfinished import load_current_assessment
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError, HistoryError
from outlast._internal.drill.run.lookup import directory_with, find_run, resolve_last
from outlast._internal.frontends.cli.console import ERR, OUT
from outlast._internal.frontends.cli.options import json_option, junit_option
from outlast._internal.frontends.cli.output import EXIT_CODES, print_json, warn
from outlast._internal.frontends.cli.report_files import check_overwrites, write_junit
from outlast._internal.frontends.cli.results.assessments import show_assessment
from outlast._internal.frontends.cli.results.unfinished import report_unfinished
from outlast._internal.lab.hosts.state import run_folder
from outlast._internal.results.checkers.base import worst
from outlast._internal.results.history.assessment_store import FILE as ASSESSMENT_FILE
from outlast._internal.results.history.campaigns import FILE as CAMPAIGN_FILE
from outlast._internal.results.history.campaigns import CampaignStore
from outlast._internal.results.history.live import FILE as LIVE_FILE
from outlast._internal.results.history.live import read_live
from outlast._internal.results.history.matrices import FILE as MATRIX_FILE
from outlast._internal.results.history.matrices import load_matrix
from outlast._internal.results.history.store import load_run
from outlast._internal.results.report.campaign import print_campaign
from outlast._internal.results.report.campaign_report import campaign_report
from outlast._internal.results.report.junit import junit
from outlast._internal.results.report.literal import literal_text
from outlast._internal.results.report.matrix import print_matrix
from outlast._internal.results.report.matrix_report import MatrixReport
from outlast._internal.results.report.run_report import run_report
from outlast._internal.results.report.suite_record import FILE as SUITE_FILE
from outlast._internal.results.report.suite_record import load_suite_report
from outlast._internal.results.report.terminal import print_brief, print_run, print_suite_verdict


def find_store(text: str) -> Path:
    """Return the directory of a finished run, given its path, its name or ``last``. Raises ConfigError."""
    return find_run(text)


def find_matrix(text: str) -> Path | None:
    """Return the directory of a stored matrix, given its path or its name; None if it is not a matrix."""
    return directory_with(MATRIX_FILE, text)


def write_matrix(html_file: str, matrix: MatrixReport) -> None:
    """Write the HTML page of a matrix (drills × systems), including those of its runs that are on this machine."""
    from outlast._internal.results.report.html import write_matrix_page

    stores = [Path(store) for cell in matrix.cells for store in cell.figures.stores]
    # If a run was moved or came from another machine, look for it by name in the local runs directory.
    stores = [store if store.exists() else run_folder(store.name) for store in stores]
    runs = [(load_run(folder), folder) for folder in stores if (folder / "run.json").is_file()]
    write_matrix_page(Path(html_file), matrix, runs)
    ERR.print(literal_text(f"written: {html_file}"))


def _load_matrix(folder: Path) -> MatrixReport:
    try:
        return MatrixReport.from_document(load_matrix(folder))
    except (KeyError, TypeError) as error:
        raise HistoryError(f"not a valid matrix file: {error}", file=str(folder / MATRIX_FILE)) from error


def _report_campaign(folder: Path, html_file: str | None, as_json: bool) -> int:
    campaign = campaign_report(CampaignStore.load(folder))
    if html_file is not None:
        from outlast._internal.results.report.html import write_campaign_page

        write_campaign_page(Path(html_file), campaign)
        ERR.print(literal_text(f"written: {html_file}"))
    if as_json:
        print_json(campaign.to_document())
    elif html_file is None:
        print_campaign(OUT, campaign)
    return EXIT_CODES[campaign.verdict]


def _report_suite(folder: Path, html_file: str | None, junit_file: str | None, as_json: bool) -> int:
    if html_file is not None:
        raise ConfigError(
            "a stored suite has no HTML page",
            key="--html",
            hint="name its runs, which 'outlast ls runs' lists",
        )
    suite = load_suite_report(folder)
    write_junit(junit_file, lambda: junit(suite.members))
    if as_json:
        print_json(suite.to_document())
    else:
        for member in suite.members:
            print_brief(OUT, member)
        print_suite_verdict(OUT, suite)
    return EXIT_CODES[suite.verdict]


@click.command()
@click.argument("stores", nargs=-1, required=True, metavar="RUN…")
@click.option(
    "--html",
    "html_file",
    metavar="FILE",
    help="Write a self-contained HTML page. With several runs, the page compares them.",
)
@junit_option
@json_option
def report(stores: Sequence[str], html_file: str | None, as_json: bool, junit_file: str | None = None) -> int:
    """Show the full report of a stored run, suite, matrix, campaign or assessment.

    RUN is a name from ``outlast ls runs``, a directory, or ``last`` for the run that started most recently. For an
    assessment, -v adds timelines and details.
    """
    check_overwrites((), html_file, junit_file)
    stores = [resolve_last(store) for store in stores]
    for store in stores:
        if (folder := directory_with(ASSESSMENT_FILE, store)) is None:
            continue
        if len(stores) > 1:
            raise ConfigError(
                f"{store} is an assessment, which cannot be compared",
                hint="run 'outlast report' on the assessment separately",
            )
        assessment = load_current_assessment(folder)
        if assessment.ended == "running":
            warn("this assessment is still running; these are its results so far")
        return show_assessment(
            assessment,
            html_file=html_file,
            junit_file=junit_file,
            as_json=as_json,
            as_text=html_file is None,
            folder=folder,
        )
    if len(stores) == 1 and (folder := directory_with(SUITE_FILE, stores[0])) is not None:
        return _report_suite(folder, html_file, junit_file, as_json)
    if junit_file is not None and (
        other := next((s for s in stores if not directory_with("run.json", s)), None)
    ):
        raise ConfigError(
            f"{other[:200]} is neither a finished run nor an assessment",
            key="--junit",
            hint="run 'outlast ls runs' to list them",
        )
    if len(stores) == 1 and (folder := directory_with(CAMPAIGN_FILE, stores[0])) is not None:
        return _report_campaign(folder, html_file, as_json)
    if len(stores) == 1 and (matrix := find_matrix(stores[0])) is not None:
        loaded = _load_matrix(matrix)
        if html_file is not None:
            write_matrix(html_file, loaded)
        if as_json:
            print_json(loaded.to_document())
        elif html_file is None:
            print_matrix(OUT, loaded)
        return EXIT_CODES[loaded.verdict]
    if len(stores) == 1 and directory_with("run.json", stores[0]) is None:
        begun = directory_with(LIVE_FILE, stores[0])
        if begun is not None and (live := read_live(begun)) is not None:
            if html_file is not None:
                ERR.print(
                    f"{html_file} was not written: only a finished run has an HTML report", markup=False
                )
            return report_unfinished(begun, live, as_json)
    folders = [find_store(store) for store in stores]
    runs = [load_run(folder) for folder in folders]
    reports = [
        run_report(history, document, folder)
        for (history, document), folder in zip(runs, folders, strict=True)
    ]
    write_junit(junit_file, lambda: junit(reports))
    if html_file is not None:
        from outlast._internal.results.report.html import write_page

        write_page(Path(html_file), list(zip(runs, folders, strict=True)))
        ERR.print(literal_text(f"written: {html_file}"))
    if as_json:
        documents: list[JSON] = [report.to_document() for report in reports]
        print_json(documents[0] if len(documents) == 1 else {"runs": documents})
    elif html_file is None:
        for each in reports:
            print_run(OUT, each)
    return EXIT_CODES[worst(each.verdict for each in reports)]


COMMANDS: Final = (report,)

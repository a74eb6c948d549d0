"""Prints the result of a run that has just ended."""

from __future__ import annotations

from outlast.cli.console import OUT
from outlast.cli.output import MANNER
from outlast.report.lines import Lines
from outlast.report.run_report import RunReport
from outlast.report.terminal import print_run, print_verdict
from outlast.run.lookup import run_reference


def show_run(run: RunReport, *more: tuple[str, str]) -> None:
    """Print the short verdict, or the full report with -v. Then print each (label, text) pair in ``more``."""
    if MANNER.verbose:
        print_run(OUT, run)
    else:
        print_verdict(OUT, run, run_reference(run.store))
    out = Lines(OUT)
    for label, text in more:
        out.command(label, text)
    out.print()

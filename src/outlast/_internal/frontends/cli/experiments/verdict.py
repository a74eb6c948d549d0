"""Prints the result of a run that has just ended."""

from __future__ import annotations

from outlast._internal.drill.run.lookup import run_reference
from outlast._internal.frontends.cli.console import OUT
from outlast._internal.frontends.cli.output import MANNER
from outlast._internal.results.report.lines import Lines
from outlast._internal.results.report.run_report import RunReport
from outlast._internal.results.report.terminal import print_run, print_verdict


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

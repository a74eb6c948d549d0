"""A verdict names the PostgreSQL that ran, and warns in its first lines when that is not the user's."""

from __future__ import annotations

import io
from pathlib import Path

import pytest
from histories import ops, steady
from rich.console import Console

from outlast._internal.results.history.history import History
from outlast._internal.results.history.store import RunDocument
from outlast._internal.results.report.html.page import run_page
from outlast._internal.results.report.junit import junit
from outlast._internal.results.report.postgresql_version import (
    RAN,
    UPGRADED_FROM,
    PostgresqlVersion,
    version_lines,
)
from outlast._internal.results.report.run_report import run_report
from outlast._internal.results.report.terminal import print_brief, print_run, print_verdict

WARNING = "Different major version: this ran on PostgreSQL 15.8, but your cluster has 17."


@pytest.mark.parametrize(
    ("versions", "cluster", "difference"),
    [
        ({RAN: "17.10"}, {"version": 17, "production_version": "17"}, None),
        ({RAN: "17.10"}, {"production_version": "17.10"}, None),
        ({RAN: "17.10"}, {"production_version": "17.1"}, "minor"),
        ({RAN: "15.8"}, {"version": 15, "production_version": "17.2"}, "major"),
        ({RAN: "15.8"}, {"version": 17}, "major"),
        ({RAN: "19beta1"}, {"version": 19}, None),
        ({RAN: "18.4"}, {"version": None}, None),
        ({RAN: "18.4", UPGRADED_FROM: "16.9"}, {"production_version": "16"}, None),
        ({RAN: "18.4", UPGRADED_FROM: "16.9"}, {"production_version": "14"}, "major"),
        ({}, {"version": 17}, None),
    ],
)
def test_a_difference_is_found(versions, cluster, difference) -> None:
    warning = PostgresqlVersion.of(versions, cluster).warning
    assert (warning and warning.split()[1]) == difference


def test_every_form_of_a_verdict_has_the_version_and_the_warning() -> None:
    history = History(ops(steady(0, 2)))
    document = RunDocument(
        *("d", "patroni", "fast", 7, "outlast drill d", "2026-01-01T00:00:00+00:00", "pass"),
        cluster={"version": 15, "production_version": "17"},
        versions={RAN: "15.8 (Debian 15.8-0+deb12u1)"},
    )
    run = run_report(history, document, Path("store"))
    for show in (print_verdict, print_run, print_brief):
        out = io.StringIO()
        show(Console(file=out, width=200), run)
        top, warning, _ = "\n".join(out.getvalue().splitlines()[:3]).partition(WARNING)
        assert "PostgreSQL 15.8" in top
        assert warning
    assert (run.to_document()["postgresql_version"], run.to_document()["version_warning"]) == (
        "15.8",
        WARNING,
    )
    assert WARNING in junit([run])
    assert WARNING in run_page(history, document, Path("store")).partition("</header>")[0]


def test_several_runs_name_each_version_and_warning_once() -> None:
    runs = [("15.8", WARNING), ("17.2", None), ("15.8", WARNING), (None, None)]
    assert version_lines(runs) == (WARNING, "Ran on PostgreSQL 15.8, 17.2.")
    assert version_lines([(None, None)]) == ()

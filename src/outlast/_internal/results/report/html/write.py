"""Writes HTML pages to files. A regular file is replaced atomically."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.files import write_atomic
from outlast._internal.results.checkers.offline import Checked
from outlast._internal.results.report.campaign_report import CampaignReport
from outlast._internal.results.report.html.campaign import campaign_page
from outlast._internal.results.report.html.compare import StoredRun, compare_page
from outlast._internal.results.report.html.history_page import history_page
from outlast._internal.results.report.html.matrix import matrix_page
from outlast._internal.results.report.html.page import run_page
from outlast._internal.results.report.matrix_report import MatrixReport


def page_of(runs: Sequence[StoredRun]) -> str:
    """Render the page of one run, or the comparison page if there are several runs."""
    if len(runs) > 1:
        return compare_page(runs)
    (history, document), folder = runs[0]
    return run_page(history, document, folder)


def write_page(path: Path, runs: Sequence[StoredRun]) -> None:
    """Write the page of one run, or the comparison of several. Raises ConfigError if the file cannot be written."""
    write_html(path, page_of(runs))


def write_history_page(path: Path, name: str, checked: Checked) -> None:
    """Write the page for a checked history that was read from the file ``name``. Raises ConfigError on failure."""
    write_html(path, history_page(name, checked))


def write_matrix_page(path: Path, matrix: MatrixReport, runs: Sequence[StoredRun]) -> None:
    """Write the page of ``outlast matrix``, which compares systems and profiles. Raises ConfigError on failure.

    Args:
        runs: The matrix's runs that are still stored.
    """
    write_html(path, matrix_page(matrix, runs))


def write_campaign_page(path: Path, campaign: CampaignReport, *, live: bool = False) -> None:
    """Write the page of a campaign (a series of runs). A ``live`` page reloads itself. Raises ConfigError."""
    write_html(path, campaign_page(campaign, live=live))


def check_page_file(path: Path) -> None:
    """Raise ConfigError if ``path`` is a directory or cannot be written. Call it before long work."""
    if not path.name or path.is_dir():
        raise ConfigError("expected a file, got a directory", file=str(path), key="--html")
    if _is_written_in_place(path) and path.exists():
        if not os.access(path, os.W_OK):
            raise ConfigError("the file is not writable", file=str(path), key="--html")
    elif not os.access(path.parent, os.W_OK | os.X_OK):
        why = "is not writable" if path.parent.is_dir() else "does not exist"
        raise ConfigError(f"the parent directory {why}", file=str(path), key="--html")


def write_html(path: Path, text: str) -> None:
    """Write rendered HTML to a file. Raises ConfigError if the file cannot be written."""
    check_page_file(path)
    try:
        if _is_written_in_place(path):
            path.write_text(text, encoding="utf-8")
        else:
            write_atomic(path, text)
    except OSError as error:
        raise ConfigError(f"cannot write the file: {error.strerror}", file=str(path), key="--html") from error


def _is_written_in_place(path: Path) -> bool:
    """Return whether a path is a symlink or a special file, such as /dev/stdout, which must not be replaced."""
    return path.is_symlink() or (path.exists() and not path.is_file())

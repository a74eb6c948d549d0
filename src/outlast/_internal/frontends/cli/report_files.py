"""Checks the files that ``--html`` and ``--junit`` name, and writes the reports for CI."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

import click

from outlast._internal.base.errors import ConfigError
from outlast._internal.frontends.cli.output import write_file

REPORTS_VARIABLE: Final = "OUTLAST_REPORTS"
JUNIT_FILE: Final = "outlast.junit_file"
HAS_VERDICT: Final = "outlast.has_verdict"
"""Keys in click's ``Context.meta``. They decide whether and where an error is reported in place of a verdict."""


def check_outputs(sources: Sequence[str], html_file: str | None, junit_file: str | None) -> None:
    """Raise ConfigError for a bad ``--html`` path, or if a report would overwrite an input or a non-HTML/XML file."""
    if html_file is not None:
        from outlast._internal.results.report.html.write import check_page_file

        check_page_file(Path(html_file))
    check_overwrites(sources, html_file, junit_file)


def check_overwrites(sources: Sequence[str], html_file: str | None, junit_file: str | None = None) -> None:
    """Raise ConfigError if a report would overwrite an input, the other report or a non-HTML/XML file."""
    taken = {Path(source).resolve() for source in sources if "\0" not in source}
    for option, file in (("--html", html_file), ("--junit", junit_file)):
        if file is None:
            continue
        if (path := Path(file).resolve()) in taken:
            raise ConfigError(
                f"{file} is already used as an input or output, and would be overwritten", key=option
            )
        if (
            not file.startswith("/dev/")
            and path.is_file()
            and path.suffix not in (".html", ".htm", ".xml")
            and not _is_markup(path)
        ):
            raise ConfigError(
                f"{file} is not a report, and would be overwritten", key=option, hint="use another name"
            )
        taken.add(path)


def remember_junit_file(junit_file: str | None) -> None:
    """Keep the value of ``--junit``, in case the command ends with an error."""
    click.get_current_context().meta[JUNIT_FILE] = junit_file


def write_junit(junit_file: str | None, render: Callable[[], str]) -> None:
    """Write the JUnit XML to the file that ``--junit`` names, and to ``$OUTLAST_REPORTS``."""
    if context := click.get_current_context(silent=True):
        context.meta[HAS_VERDICT] = True
    if junit_file is not None:
        write_file(junit_file, render())
    write_ci_report("verdicts.xml", render)


def reports_directory() -> Path | None:
    """Return the directory ``$OUTLAST_REPORTS``, or None if that is not set.

    A CI job cannot add an option instead, because the user's command may refuse it or have it already.
    """
    directory = os.environ.get(REPORTS_VARIABLE)
    return Path(directory) if directory else None


def write_ci_report(name: str, render: Callable[[], str]) -> None:
    """Write a report to the directory ``$OUTLAST_REPORTS``, if that is set."""
    if directory := reports_directory():
        write_file(str(directory / name), render())


def _is_markup(path: Path) -> bool:
    with contextlib.suppress(OSError), path.open("rb") as file:
        return file.read(5).lower() in (b"", b"<?xml", b"<!doc")
    return False

"""Reports an error where CI looks for the verdict: in the job's summary and in JUnit XML."""

from __future__ import annotations

import contextlib
import textwrap
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import click

from outlast._internal.base.errors import ConfigError
from outlast._internal.frontends.cli.failure import failure_of, without_secrets
from outlast._internal.frontends.cli.output import write_file
from outlast._internal.frontends.cli.report_files import HAS_VERDICT, JUNIT_FILE, write_ci_report
from outlast._internal.results.report.literal import literal

_COMMANDS_OF_CI_JOBS: Final = ("assess", "suite")
"""The commands whose errors go to ``$OUTLAST_REPORTS``. A drill may be only one of another command's many runs."""


def report_refusal(context: click.Context, error: Exception, arguments: Sequence[str]) -> None:
    """Write an error to the reports that the command would have written, unless they have its verdict already."""
    if context.meta.get(HAS_VERDICT):
        return
    command = context.invoked_subcommand or ""
    failure, _code = failure_of(error)
    failure = without_secrets(failure, arguments)
    lines = [f"error: {failure.message}"]
    if failure.hint:
        lines.append(f"hint: {failure.hint}")
    # A report that cannot be written must not hide the first error.
    with contextlib.suppress(ConfigError):
        if command in _COMMANDS_OF_CI_JOBS:
            write_ci_report("verdicts.md", lambda: _markdown(command, lines))
            write_ci_report("verdicts.xml", lambda: _junit(command, lines))
    junit_file = context.meta.get(JUNIT_FILE)
    with contextlib.suppress(ConfigError, OSError):
        if junit_file and _may_replace(Path(junit_file)):
            write_file(junit_file, _junit(command, lines))


def _may_replace(path: Path) -> bool:
    """Return whether a path holds nothing but an earlier JUnit report. The error may be about this very file."""
    if not path.is_file():
        return True
    with path.open("rb") as file:
        start = file.read(200)
    return not start or b"<testsuite" in start


def _markdown(command: str, lines: Sequence[str]) -> str:
    text = "\n".join(map(literal, "\n".join(lines).splitlines()))
    # Unlike a fenced block, an indented one cannot be ended by its text.
    return f"**ERROR** `outlast {command}` stopped without a verdict.\n\n{textwrap.indent(text, '    ')}\n"


def _junit(command: str, lines: list[str]) -> str:
    # Imported here, because these modules are slow to load, and most errors need no report.
    from outlast._internal.results.checkers.base import Verdict
    from outlast._internal.results.report.junit import case_element, junit_xml, suite_element

    case = case_element(command, "verdict", None, Verdict.UNKNOWN, lines)
    return junit_xml([suite_element(command, [case], None, None, {})])

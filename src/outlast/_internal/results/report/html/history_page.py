"""The HTML page for the results of checking a history that another tool recorded."""

from __future__ import annotations

from outlast import __version__
from outlast._internal.results.checkers.offline import Checked
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.results.report.html.embedded_files import ops_file
from outlast._internal.results.report.html.page import check_section, render
from outlast._internal.results.report.html.series import op_times

_HEADLINES = {
    "pass": "The history satisfies the model.",
    "fail": "The history violates the model.",
    "unknown": "The check could not reach a verdict.",
    "invalid": "The history has no successful operations to check.",
}


def history_page(name: str, checked: Checked) -> str:
    """Render the page of a checked history. This takes about 3 s for a million operations.

    Args:
        name: The name of the history's file.
    """
    history = checked.history
    return render(
        "history.html.j2",
        name=name,
        checked=checked,
        version=__version__,
        headline=_HEADLINES[checked.verdict],
        checks=[check_section(history, CheckResult.of(finding)) for finding in checked.checks],
        raws=[ops_file(history, op_times(history), [])],
    )

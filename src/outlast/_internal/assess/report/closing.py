"""The summary with which the output of ``outlast assess`` ends. It fits a terminal of 80 by 24, with a prompt."""

from __future__ import annotations

import math
import re
import shlex
import textwrap
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Literal

from rich.cells import cell_len
from rich.console import Console

from outlast._internal.assess.report.changes import steps_before_patch, steps_of
from outlast._internal.assess.report.exceptions import remaining_risks
from outlast._internal.assess.report.findings import by_severity, fails
from outlast._internal.assess.report.labels import verdict_label
from outlast._internal.assess.report.lead import (
    count_results,
    describe_finding,
    describe_fix,
    headline,
    list_causes,
    without_sentences_of,
    worst_finding,
)
from outlast._internal.assess.report.setbacks import setbacks
from outlast._internal.assess.report.summary import early_end
from outlast._internal.assess.report.with_fix import apply_command, change_text
from outlast._internal.assess.report.wording import count, sentence
from outlast._internal.base.lab_differences import decisive_summary
from outlast._internal.results.history.assessment import AssessedFinding, Assessment
from outlast._internal.results.report.advice import advice_parts
from outlast._internal.results.report.lines import VERDICT_STYLES, Lines, Span, wrap
from outlast._internal.results.report.review import first_place, merged

WIDTH: Final = 80
HEIGHT_MAX: Final = 20
_LABEL_WIDTH: Final = 10
_TEXT_WIDTH: Final = WIDTH - _LABEL_WIDTH
_HEADLINE_ROWS: Final = 5
_OTHER_FINDINGS_MAX: Final = 3
_ESSENTIAL: Final = 0
_USEFUL: Final = 1
_OPTIONAL: Final = 2
"""The ranks of the items. If the summary is too long, the last item of the highest rank is dropped first."""

_ARGUMENT: Final = re.compile(r"""(?:[^\s'"]|'[^']*'|"[^"]*")+""")
"""Matches an argument as ``shlex.quote`` writes it."""

_Row = tuple[Span, Span]


@dataclass(frozen=True, slots=True)
class _Item:
    """A labelled text. Prose is cut after ``rows_max`` rows, but a path or a command stays whole."""

    label: str
    text: str
    rank: int = _ESSENTIAL
    rows_max: int = 2
    kind: Literal["prose", "path", "command"] = "prose"
    style: str = ""


def print_closing_summary(console: Console, assessment: Assessment, reference: str) -> None:
    """Print the verdict, the worst findings with their causes and lines, the fix, and the next command.

    Args:
        reference: The argument with which ``outlast report`` finds the assessment.
    """
    top = _draw_verdict(assessment)
    items = [*_list_findings(assessment), *_list_caveats(assessment), *_list_fix(assessment)]
    items = [item for item in (*items, *_list_pointers(assessment, reference)) if item.text]
    room = HEIGHT_MAX - len(top) - 1
    while _measure(items) > room and len(items) > 1:
        rank = max(item.rank for item in items[:-1])
        items.pop(max(index for index, item in enumerate(items[:-1]) if item.rank == rank))
    out = Lines(console)
    out.line()
    for row in top:
        out.line(*row)
    out.line()
    for item in items:
        for row in _draw(item):
            out.line(*row)
    out.print()


# What is said


def _list_findings(assessment: Assessment) -> Iterator[_Item]:
    failing = [finding for finding in by_severity(assessment.findings) if fails(finding)]
    if failing:
        yield from _explain(failing[0])
    if others := failing[1:]:
        yield _Item("Also", f"{count(len(others), 'more finding')}, which the report explains.", rows_max=1)
    for finding in others[:_OTHER_FINDINGS_MAX]:
        cause = without_sentences_of(finding.cause, failing[0].cause)
        yield _Item("", f"- {describe_finding(finding, assessment)} {cause}", _OPTIONAL, rows_max=3)
        if finding.suspects:
            yield _Item("", finding.suspects[0].place, _OPTIONAL, kind="path")
    errors = [
        (item, places) for item, places in merged(assessment.review).items() if item.severity == "error"
    ]
    for number, (item, places) in enumerate(errors[:_OTHER_FINDINGS_MAX]):
        rank = _OPTIONAL if number else _USEFUL
        yield _Item("Error", f"{first_place(places)}: {sentence(item.summary)}", rank, rows_max=3)


def _explain(finding: AssessedFinding) -> Iterator[_Item]:
    """Yield the cause of a finding, its best log line, and its best suspect."""
    parts = list_causes(finding)
    line = finding.log_lines[0] if finding.log_lines else None
    parts = [part for part in parts if not (line and line.text.rstrip(".") in part)] or parts
    yield _Item("Cause", " ".join(parts), rows_max=3)
    if line:
        yield _Item("Log", f"{line.host} {line.program}: {line.text}", _USEFUL)
    if finding.suspects:
        suspect = finding.suspects[0]
        yield _Item("Line" if suspect.is_proved else "Suspect", suspect.place, kind="path", style="bold")
        yield _Item("", suspect.text, _USEFUL, rows_max=1)
        yield _Item("", without_sentences_of(suspect.reason, finding.cause), _OPTIONAL)


def _list_caveats(assessment: Assessment) -> Iterator[_Item]:
    """Yield what limits the verdict. Beside a failure, only an early end and a modified lab matter enough."""
    yield _Item("Ended", early_end(assessment).partition("\n")[0], rows_max=3, style="yellow")
    differences = decisive_summary(assessment.differences)
    if differences and differences not in headline(assessment):
        yield _Item("Lab", sentence(differences), _USEFUL, style="yellow")
    if assessment.verdict == "fail":
        return
    for failure in remaining_risks(assessment):
        yield _Item(
            "Risk", f"{sentence(failure.title)} {sentence(failure.remaining_risk)}", _USEFUL, rows_max=3
        )
    for assumption in assessment.assumed:
        yield _Item("Assumed", sentence(assumption), _USEFUL, rows_max=3)
    yield _Item("Unseen", sentence(assessment.unobserved), _OPTIONAL)


def _list_fix(assessment: Assessment) -> Iterator[_Item]:
    status = describe_fix(assessment)
    if status is None:
        return
    style = "green" if status.state == "verified" else "yellow"
    if remedy := assessment.recommendation:
        yield _Item("Fix", f"{status.title}: {change_text(remedy)}.", style=style)
        yield _Item("", "" if status.state == "verified" else status.detail, _USEFUL)
        if steps_of(remedy.changes):
            yield _Item("", "A running cluster also needs the steps in the report.", _USEFUL)
        yield _Item("Worse", ", ".join(setbacks(assessment)), _USEFUL, rows_max=1, style="yellow")
        return
    worst = worst_finding(assessment)
    if worst and worst.remedy:
        yield _Item(
            "Fix", f"{status.title}: {change_text(worst.remedy)}. {status.detail}", rows_max=3, style=style
        )
        return
    advice = [text for is_code, text in advice_parts(worst.no_remedy if worst else "") if not is_code]
    if assessment.program:
        yield _Item("Advice", " ".join(advice[:1]), rows_max=3)
    else:
        yield _Item("Fix", f"{status.title}. {sentence(' '.join(advice))}", rows_max=3, style=style)


def _list_pointers(assessment: Assessment, reference: str) -> Iterator[_Item]:
    yield _Item("Page", _shorten_path(assessment.page), kind="path")
    report = f"outlast report {shlex.quote(reference)}"
    remedy = assessment.recommendation
    if remedy and remedy.verified and not steps_before_patch(remedy.changes) and apply_command(assessment):
        yield _Item("Details", report, _USEFUL, kind="command")
        yield _Item("Next", apply_command(assessment), kind="command")
        return
    worst = worst_finding(assessment)
    if worst and not remedy and worst.replay.startswith("outlast assess") and "\n" not in worst.replay:
        yield _Item("Retest", worst.replay, _OPTIONAL, kind="command")
    yield _Item("Next" if assessment.verdict == "fail" else "Details", report, kind="command")


# How it is laid out


def _draw_verdict(assessment: Assessment) -> list[_Row]:
    label = f"{verdict_label(assessment)}  "
    width = WIDTH - len(label)
    rows = _clip(f"{headline(assessment)} {count_results(assessment)}", width, _HEADLINE_ROWS)
    leads = [(label, VERDICT_STYLES[assessment.verdict]), *[(" " * len(label), "")] * len(rows)]
    return [(lead, (row, "bold")) for lead, row in zip(leads, rows, strict=False)]


def _draw(item: _Item) -> list[_Row]:
    if item.kind == "prose":
        texts = _clip(item.text, _TEXT_WIDTH, item.rows_max)
    else:
        texts = _break_command(item.text) if item.kind == "command" else [item.text]
    rows = []
    label = f"  {item.label}"
    for text in texts:
        indent = _LABEL_WIDTH
        if cell_len(text) > _TEXT_WIDTH:  # a path that must stay whole gets the full width
            indent = 0
            if label.strip():
                rows.append(((label, "dim"), ("", "")))
            label = ""
        rows.append(((label.ljust(indent), "dim"), (text, item.style)))
        label = ""
    return rows


def _measure(items: list[_Item]) -> int:
    """Return the rows that items take on the screen, where a long path is wrapped."""
    widths = [cell_len(lead[0] + text[0]) for item in items for lead, text in _draw(item)]
    return sum(max(1, math.ceil(width / WIDTH)) for width in widths)


def _clip(text: str, width: int, rows_max: int) -> list[str]:
    rows = [part for row in wrap(text, width) for part in textwrap.wrap(row, width, break_on_hyphens=False)]
    if len(rows) > rows_max:
        rows[rows_max - 1] = f"{textwrap.wrap(rows[rows_max - 1], width - 2, break_on_hyphens=False)[0]} …"
    return rows[:rows_max]


def _break_command(command: str) -> list[str]:
    """Break a long command between its arguments, so that it can still be pasted."""
    rows = [""]
    for argument in map(_shorten_path, _ARGUMENT.findall(command)):
        if rows[-1] and cell_len(f"{rows[-1]} {argument} \\") > _TEXT_WIDTH:
            rows[-1] += " \\"
            rows.append("")
        rows[-1] = f"{rows[-1]} {argument}".lstrip()
    return rows


def _shorten_path(path: str) -> str:
    """Write the home directory as ``~`` in a path that would not fit otherwise."""
    if len(path) > _TEXT_WIDTH and Path(path).is_relative_to(Path.home()):
        return f"~/{Path(path).relative_to(Path.home())}"
    return path

"""Prints the summary of an assessment, shortened until it fits one screen. The full report has the omitted parts."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from rich.console import Console

from outlast._internal.assess.report.duties import what_failed, without_duty_sentences
from outlast._internal.assess.report.duty_table import add_duty_table, duty_items
from outlast._internal.assess.report.exceptions import (
    ACCEPT_WAITS,
    intended_waits,
    remaining_risks,
)
from outlast._internal.assess.report.findings import (
    FindingEntry,
    finding_entries,
    is_intended_wait,
    rerun_result,
)
from outlast._internal.assess.report.headline import add_headline
from outlast._internal.assess.report.inconclusive import INCONCLUSIVE_RUNS, describe_inconclusive_runs
from outlast._internal.assess.report.labels import change_heading, is_simulated, proof_text
from outlast._internal.assess.report.setbacks import setback_lines
from outlast._internal.assess.report.summary import untested_by_reason, unverified_advice
from outlast._internal.assess.report.summary_table import add_summary_table
from outlast._internal.assess.report.suspects import summarise_evidence
from outlast._internal.assess.report.with_fix import change_text
from outlast._internal.assess.report.wording import count, listed, sentence
from outlast._internal.base.lab_differences import FAILING_ARCHIVER, described
from outlast._internal.results.history.assessment import Assessment, FindingKind
from outlast._internal.results.report.lines import WIDTH_MAX, Lines, Span, wrap
from outlast._internal.results.report.review import first_place, merged

LABEL_WIDTH: Final = 11
HEIGHT_MAX: Final = 45
"""The number of lines that the summary tries to fit in, besides the duties, the patch and what that makes worse."""
_SIMULATED_ITEMS_MAX: Final = 2
_UNTESTED_ITEMS_MAX: Final = 3
_BULLET: Final = ("   - ", "dim")


@dataclass(frozen=True, slots=True)
class ScreenRoom:
    """The size limits for one rendering of the summary. An item is shown whole or not at all.

    Attributes:
        rows: The maximum number of table rows for individual failures.
        items: The maximum number of items in each list that explains the verdict.
        remarks: The maximum number of items in each list that does not affect the verdict. If this is 0, the
            summary only counts those items.
    """

    rows: int
    items: int
    remarks: int


_ROOMS: Final = (
    ScreenRoom(30, 8, 8),
    ScreenRoom(30, 6, 4),
    ScreenRoom(20, 5, 2),
    ScreenRoom(20, 5, 0),
    ScreenRoom(14, 3, 0),
    ScreenRoom(14, 2, 0),
    ScreenRoom(14, 1, 0),
    ScreenRoom(8, 1, 0),
    ScreenRoom(4, 1, 0),
)


def one_screen(console: Console, assessment: Assessment) -> Lines:
    """Return the most detailed summary that fits in ``HEIGHT_MAX`` lines, or the shortest summary if none fits."""
    height_max = HEIGHT_MAX + len(setback_lines(assessment))
    for room in _ROOMS:
        screen = SummaryScreen(console, assessment, room)
        out = screen.drawn()
        if out.height - screen.matrix_height <= height_max:
            break
    return out


class SummaryScreen:
    """Renders the summary of an assessment within the size limits of one ``ScreenRoom``."""

    def __init__(self, console: Console, assessment: Assessment, room: ScreenRoom) -> None:
        self._assessment, self._room = assessment, room
        self._entries = finding_entries(assessment)
        self._waiting = [entry for entry in self._entries if entry.fails and is_intended_wait(entry.finding)]
        self._omitted: list[str] = []
        self.matrix_height = 0
        self._out = Lines(console, 3, LABEL_WIDTH)
        self._out.width = min(self._out.width, WIDTH_MAX)

    def drawn(self) -> Lines:
        """Render the summary. The recommended change comes last, so that the caller can append its patch."""
        add_headline(self._out, self._assessment)
        self._differences()
        self._duties()
        add_summary_table(self._out, self._assessment, self._room.rows)
        self._findings()
        self._waits()
        self._risks()
        self._inconclusive_runs()
        self._review()
        self._limits()
        self._simulation()
        if self._omitted:
            self._out.line()
            self._out.prose(f"The full report lists {listed(self._omitted)}.", "dim")
        self._recommendation()
        return self._out

    def _section(self, heading: str, items: Sequence[tuple[Span, str]], items_max: int | None = None) -> None:
        """Add a heading and a list of (prefix, text) items. If some are omitted, the heading shows the counts."""
        shown = items[: self._room.items if items_max is None else items_max]
        if not shown:
            return
        self._out.heading(
            heading if len(shown) == len(items) else f"{heading} ({len(shown)} of {len(items)} shown)"
        )
        for lead, text in shown:
            self._out.prose(text, lead=lead)

    def _omit(self, number: int, noun: str) -> None:
        if number:
            self._omitted.append(count(number, noun))

    def _differences(self) -> None:
        differences = self._assessment.differences
        archiver = [difference for difference in differences if difference.yours == FAILING_ARCHIVER]
        lines = [*described(differences), *described(archiver, decisive=False)]
        self._section("Differences from your files", [(("   - ", "yellow"), line) for line in lines])

    def _duties(self) -> None:
        """Add the matrix and the reasons. Only those of untested duties are shortened."""
        coverage, top = self._assessment.coverage, self._out.height
        add_duty_table(self._out, coverage)
        if self._out.height == top and self._assessment.only:
            return  # the user has left the tour out
        failed = duty_items([cell for cell in coverage if cell.state == "failed"])
        self._section("Duties not proved", duty_items(coverage), len(failed) + _UNTESTED_ITEMS_MAX)
        self.matrix_height = self._out.height - top

    def _findings(self) -> None:
        entries = [
            entry
            for entry in self._entries
            if entry not in self._waiting
            and not entry.finding.remaining_risk
            and not is_simulated(entry.finding, self._assessment)
        ]
        items, coverage = [], self._assessment.coverage
        first_with: dict[str, int] = {}
        for entry in entries:
            finding = entry.finding
            # The table has no column that shows which node did not rejoin, or its state.
            state = finding.summary if finding.kind is FindingKind.NO_REJOIN else ""
            cause = without_duty_sentences(finding.cause or state, coverage)
            cause = " ".join(filter(None, [sentence(cause), summarise_evidence(finding)]))
            text = _cause_and_fix(entry, cause)
            if cause and first_with.setdefault(text, entry.number) != entry.number:
                text = f"See {first_with[text]}, which has the same cause."
            lead = f"{entry.number}. ", "bold red" if entry.fails else "bold yellow"
            items.append((lead, f"{_finding_title(entry, what_failed(finding, coverage))} {text}".rstrip()))
        self._section("Confirmed findings", items)
        if items:
            self._omitted.append("the evidence for each finding")

    def _waits(self) -> None:
        """Add the outages that are by design, and the ``--accept`` option with which the user can accept them.

        This section is never shortened, and the option is formatted so that it can be pasted into a shell.
        """
        if self._waiting:
            self._out.heading("Writes stop until a repair, by design")
        for entry in self._waiting:
            text = f"{entry.finding.cause} {entry.finding.no_remedy}"
            self._out.prose(text, lead=(f"{entry.number}. ", "bold red"))
        if names := intended_waits(self._assessment):
            self._out.prose(ACCEPT_WAITS, lead=("   ", ""))
            rows = wrap(" ".join(names), self._out.width - len("   --accept  \\"))
            for row in " \\\n".join(f"   --accept {row.replace(' ', ',')}" for row in rows).splitlines():
                self._out.line((row, ""))

    def _risks(self) -> None:
        risks = [
            (_BULLET, f"{sentence(failure.title)} {sentence(failure.remaining_risk)}")
            for failure in remaining_risks(self._assessment)
        ]
        self._section("Remaining risks", risks)

    def _inconclusive_runs(self) -> None:
        texts = describe_inconclusive_runs(self._assessment)
        self._section(INCONCLUSIVE_RUNS, [(("   - ", "yellow"), text) for text in texts])

    def _review(self) -> None:
        errors, warnings = self._review_items("error", "bold red"), self._review_items("warning", "yellow")
        items_max = min(len(errors), self._room.items) + min(len(warnings), self._room.remarks)
        self._section("Found by the review", [*errors, *warnings], items_max)
        if not items_max:
            self._omit(len(warnings), "review warning")

    def _review_items(self, severity: str, style: str) -> list[tuple[Span, str]]:
        items = []
        for item, places in merged(self._assessment.review).items():
            if item.severity == severity:
                text = f"{first_place(places)}: {sentence(item.summary)} [{item.rule}]".removesuffix(" []")
                items.append(((f"{severity:8}", style), text))
        return items

    def _limits(self) -> None:
        """Add the warnings and the untested cases. If the verdict is ``fail`` or there is no room, only count them.

        These items explain an ``unknown`` verdict and qualify a ``pass``, but add little to a ``fail``.
        """
        assessment = self._assessment
        items_max = {"fail": 0, "pass": self._room.remarks, "unknown": self._room.items}[assessment.verdict]
        if not items_max:
            self._omit(len(assessment.warnings), "warning")
            self._omit(len(assessment.not_tested), "untested case")
            return
        self._section("Warnings", [(("   - ", "yellow"), text) for text in assessment.warnings], items_max)
        items = []
        for reason, whats in untested_by_reason(assessment).items():
            what = f"{whats[0]}, and {len(whats) - 1} more" if whats[1:] else whats[0]
            items.append((_BULLET, f"{what} ({reason})" if reason else what))
        self._section("Not tested", items, items_max)

    def _simulation(self) -> None:
        items = [
            (_BULLET, f"{entry.title} ({entry.status}): {sentence(entry.finding.failure)}")
            for entry in self._entries
            if is_simulated(entry.finding, self._assessment)
        ]
        if not self._room.remarks:
            self._omit(len(items), "simulation finding")
            return
        what = " with the recommended change" if self._assessment.simulated_with_fix else ""
        self._section(f"From a simulation{what}, which decides nothing", items, _SIMULATED_ITEMS_MAX)

    def _recommendation(self) -> None:
        if (remedy := self._assessment.recommendation) is None:
            return
        out = self._out
        out.heading(f"{change_heading(remedy)} ({proof_text(remedy)})")
        style = "green" if remedy.verified else "yellow"
        out.prose(change_text(remedy), style, out.label("Settings"))
        out.prose(rerun_result(remedy), style, out.label("Result"))
        out.field_list("Worse", setback_lines(self._assessment), "yellow")
        if not remedy.verified:
            out.field("Next", unverified_advice(self._assessment))
        out.field("Cost", sentence(remedy.cost))


def _finding_title(entry: FindingEntry, subject: str) -> str:
    finding = entry.finding
    marks = f" ({', '.join(entry.marks)})" if entry.marks else ""
    others = f" (and {count(len(finding.other_failures), 'other failure')})" if finding.other_failures else ""
    frequency = f", in {finding.failed} of {finding.runs} runs" if finding.failed < finding.runs else ""
    return f"{entry.title}{marks}: {subject}{frequency}{others}."


def _cause_and_fix(entry: FindingEntry, cause: str) -> str:
    finding, remedy = entry.finding, entry.finding.remedy
    if remedy is None and any(suspect.is_proved for suspect in finding.suspects):
        return f"{sentence(cause)} {sentence(finding.no_remedy)}"
    if remedy is None and entry.fails:
        return f"No fix was verified. {sentence(cause)} {sentence(finding.no_remedy)}"
    if remedy is None:
        return sentence(cause)
    return f"Fix: {change_text(remedy)} ({entry.proof}). {sentence(cause)}"

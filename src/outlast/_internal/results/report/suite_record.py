"""A suite's plan and the records of its finished tests, from which its verdict follows.

suite.json    {"format": "outlast-suite", "version": 1, "document": the plan}
tests.jsonl   The journal, with one record for each finished test.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Final

from outlast._internal.base.documents import JSON, Documented, document_of
from outlast._internal.base.errors import HistoryError
from outlast._internal.base.files import write_atomic
from outlast._internal.base.secrets import hide
from outlast._internal.results.checkers.base import Verdict, worst
from outlast._internal.results.history.envelope import read_envelope
from outlast._internal.results.history.journal import Journal
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.results.report.postgresql_version import PostgresqlVersion
from outlast._internal.results.report.run_report import Expectation
from outlast._internal.results.report.suite_report import (
    CodeCheckReport,
    MemberReport,
    SkippedReport,
    SuiteReport,
)

FILE: Final = "suite.json"
_JOURNAL: Final = "tests.jsonl"
_VERSION: Final = 1


@dataclass(frozen=True, slots=True)
class PlannedTest:
    name: str
    title: str


@dataclass(frozen=True, slots=True)
class SuitePlan(Documented):
    """The tests that a suite is to run, in order."""

    suite: str
    title: str
    system: str
    seed: int
    replay: str
    started: str
    tests: tuple[PlannedTest, ...]


@dataclass(frozen=True, slots=True)
class CheckRecord:
    name: str
    verdict: Verdict
    summary: str
    judged: bool


@dataclass(frozen=True, slots=True)
class SuiteRecord(Documented):
    """The result of one test, without secrets. The evidence stays in the test's own ``store``.

    Attributes:
        verdict: None if the test was skipped.
        outcome: Why the test was skipped, or how it compared with a known weakness, or "".
    """

    name: str
    title: str
    verdict: Verdict | None
    outcome: str = ""
    checks: tuple[CheckRecord, ...] = ()
    system: str = ""
    profile: str = ""
    sync: str = ""
    postgresql: PostgresqlVersion = field(default_factory=PostgresqlVersion)
    replay: str = ""
    store: str = ""
    started: str = ""
    duration_s: float = 0.0

    @classmethod
    def of(cls, report: MemberReport) -> SuiteRecord:
        if isinstance(report, SkippedReport):
            return cls(report.drill, report.title, None, hide(report.reason))
        return cls(
            name=report.drill,
            title=report.title or "",
            verdict=report.verdict,
            outcome=report.expectation.outcome if report.expectation else "",
            checks=tuple(
                CheckRecord(check.name, check.verdict, hide(check.summary), check.judged)
                for check in report.checks
            ),
            system=report.system,
            profile=report.profile,
            sync=report.sync or "",
            postgresql=report.postgresql,
            replay=report.replay,
            store=report.store,
            started=report.started,
            duration_s=report.duration_s or 0.0,
        )

    def to_document(self) -> dict[str, JSON]:
        return document_of(self, postgresql=asdict(self.postgresql))

    def to_report(self, seed: int) -> MemberReport:
        if self.verdict is None:
            return SkippedReport(self.name, self.title, self.outcome)
        return CodeCheckReport(
            drill=self.name,
            title=self.title,
            system=self.system,
            profile=self.profile,
            sync=self.sync,
            verdict=self.verdict,
            seed=seed,
            replay=self.replay,
            started=self.started,
            duration_s=self.duration_s,
            checks=tuple(CheckResult(**asdict(check)) for check in self.checks),
            store=self.store,
            expectation=Expectation(self.outcome, {}) if self.outcome else None,
            postgresql=self.postgresql,
        )


def unfinished_tests(plan: SuitePlan, records: Sequence[SuiteRecord]) -> list[PlannedTest]:
    finished = {record.name for record in records}
    return [test for test in plan.tests if test.name not in finished]


def judge_suite(plan: SuitePlan, records: Sequence[SuiteRecord]) -> Verdict:
    """Return the worst verdict of the tests. An unfinished test is ``unknown``, and skips alone are ``invalid``."""
    verdicts = [record.verdict for record in records if record.verdict is not None]
    if unfinished_tests(plan, records):
        verdicts.append(Verdict.UNKNOWN)
    return worst(verdicts) if verdicts else Verdict.INVALID


def report_suite(plan: SuitePlan, journal: Journal[SuiteRecord]) -> SuiteReport:
    """Return what a suite has shown so far."""
    records = journal.records
    ended = None
    if unfinished_tests(plan, records):
        ended = "the suite ended early, or is still running"
    return SuiteReport(
        suite=plan.suite,
        title=plan.title,
        system=_name_systems(plan, records),
        verdict=judge_suite(plan, records),
        ended=ended,
        seed=plan.seed,
        replay=plan.replay,
        started=plan.started,
        duration_s=round(sum(record.duration_s for record in records), 3),
        members=_report_tests(plan, records),
        store=str(journal.path.parent),
    )


def _report_tests(plan: SuitePlan, records: Sequence[SuiteRecord]) -> tuple[MemberReport, ...]:
    reports = [record.to_report(plan.seed) for record in records]
    for test in unfinished_tests(plan, records):
        reports.append(SkippedReport(test.name, test.title, "this test has not finished"))
    return tuple(reports)


def _name_systems(plan: SuitePlan, records: Sequence[SuiteRecord]) -> str:
    """Return the systems on which the tests ran, or the planned one if no test has run."""
    systems = dict.fromkeys(record.system for record in records if record.system)
    return ", ".join(systems) or plan.system


def start_journal(folder: Path, plan: SuitePlan) -> Journal[SuiteRecord]:
    """Store a plan, and return its empty journal. Raises HistoryError."""
    stored = {"format": "outlast-suite", "version": _VERSION, "document": plan.to_document()}
    try:
        folder.mkdir(mode=0o700, exist_ok=True)
        write_atomic(folder / _JOURNAL, "")
        write_atomic(folder / FILE, json.dumps(stored, indent=1), synced=True)
    except OSError as error:
        raise HistoryError(f"cannot store the suite: {error}", file=str(folder)) from error
    return Journal(folder / _JOURNAL, SuiteRecord)


def load_suite_report(folder: Path) -> SuiteReport:
    """Return the report of a stored suite, which need not have finished. Raises HistoryError."""
    stored = read_envelope(folder / FILE, "suite", _VERSION)
    try:
        plan = SuitePlan.from_document(stored["document"])
    except (KeyError, TypeError, ValueError) as error:
        raise HistoryError(f"not a valid suite: {error}", file=str(folder / FILE)) from error
    return report_suite(plan, Journal(folder / _JOURNAL, SuiteRecord))

"""The report of a suite. Each of its tests is a drill's run, a check written in code, or a skipped test."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from outlast._internal.base.documents import JSON, document_of
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.results.report.postgresql_version import PostgresqlVersion, version_lines
from outlast._internal.results.report.run_report import Expectation, Number, RunReport

SKIPPED = "skipped"


@dataclass(frozen=True, slots=True)
class CodeCheckReport:
    """The report of a test without a recorded workload: a check written in code, or a run that aborted early.

    Attributes:
        store: The directory that holds the test's saved results, or "" if it passed or they could not be saved.
    """

    drill: str
    title: str
    system: str
    profile: str
    sync: str
    verdict: Verdict
    seed: int
    replay: str
    started: str
    duration_s: Number
    checks: tuple[CheckResult, ...]
    store: str = ""
    expectation: Expectation | None = None
    lateness: Mapping[str, JSON] | None = None
    postgresql: PostgresqlVersion = field(default_factory=PostgresqlVersion)
    lab_differences: tuple[LabDifference, ...] = ()

    def to_document(self) -> dict[str, JSON]:
        """Return JSON in the shape of a run's document, with null for the figures that need a workload."""
        return document_of(
            self,
            "drill title system profile sync verdict *postgresql seed replay store started duration_s "
            "acked acked_lost outage_s connect_outage_s two_writers_s differences lateness checks *expectation",
            differences=self.lab_differences,
            store=self.store or None,
            **dict.fromkeys(("acked", "acked_lost", "outage_s", "connect_outage_s", "two_writers_s")),
        )


@dataclass(frozen=True, slots=True)
class SkippedReport:
    """A test that did not run, with the reason."""

    drill: str
    title: str
    reason: str

    def to_document(self) -> dict[str, JSON]:
        return {"drill": self.drill, "title": self.title, "verdict": SKIPPED, "reason": self.reason}


MemberReport = RunReport | CodeCheckReport | SkippedReport
"""The result of one test of a suite."""


@dataclass(frozen=True, slots=True)
class SuiteReport:
    """The report of a suite.

    Attributes:
        ended: Why the suite ended early, or None if it did not.
        members: The results of its tests.
        store: The directory of its plan and its journal.
    """

    suite: str
    title: str
    system: str
    verdict: Verdict
    ended: str | None
    seed: int
    replay: str
    started: str
    duration_s: float
    members: tuple[MemberReport, ...]
    store: str = ""

    @property
    def skipped(self) -> int:
        """The number of tests that could not run."""
        return sum(isinstance(member, SkippedReport) for member in self.members)

    @property
    def ran(self) -> int:
        """The number of tests that ran."""
        return len(self.members) - self.skipped

    @property
    def version_lines(self) -> tuple[str, ...]:
        """A warning for each unexpected PostgreSQL version, and then a line with the versions that ran, if any."""
        ran = [member.postgresql for member in self.members if not isinstance(member, SkippedReport)]
        return version_lines((version.ran, version.warning) for version in ran)

    @property
    def lab_differences(self) -> tuple[LabDifference, ...]:
        """How the labs of the suite's tests differed from the imported files."""
        ran = (member for member in self.members if not isinstance(member, SkippedReport))
        return tuple(dict.fromkeys(difference for member in ran for difference in member.lab_differences))

    def to_document(self) -> dict[str, JSON]:
        """Return the document that ``outlast suite --json`` prints."""
        return document_of(
            self,
            "suite title system verdict version_lines ended seed replay started duration_s ran skipped "
            "store drills",
            drills=self.members,
        )

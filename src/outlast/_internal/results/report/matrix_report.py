"""The report of a matrix, which runs drills on several systems and profiles, as it is shown and stored.

Each cell of the matrix is one drill on one system with one profile of timeouts.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from outlast._internal.base.documents import JSON, Documented, document_of, value_of
from outlast._internal.results.history.fast_forward import FAST_FORWARD, SKIPPED_DETECTION
from outlast._internal.results.report.postgresql_version import version_lines
from outlast._internal.results.report.run_report import ModelOutage, Number
from outlast._internal.results.report.statistics import median_interval


@dataclass(frozen=True, slots=True)
class FigureRange:
    """The distribution of one measurement over the runs of a matrix cell, in seconds."""

    median: float
    min: float
    max: float
    values: tuple[float, ...]

    def uncertainty(self) -> str:
        """Describe the median's confidence interval or, if there are too few runs for one, the range of values."""
        if interval := median_interval(self.values):
            return f"95% CI: {interval[0]:.2f}–{interval[1]:.2f}"
        return "1 run" if len(self.values) == 1 else f"{len(self.values)} runs: {self.min:.2f}–{self.max:.2f}"

    def to_document(self) -> dict[str, JSON]:
        return document_of(self, "median interval min max values", interval=median_interval(self.values))


@dataclass(frozen=True, slots=True)
class CellFigures(Documented):
    """The measurements from the runs of one drill on one system with one profile. None means that no run measured it.

    Attributes:
        runs: The number of runs that finished.
        stores: The directory of each run.
    """

    runs: int = 0
    outage_s: FigureRange | None = None
    rejoin_s: FigureRange | None = None
    acked: int | None = None
    acked_lost: int | None = None
    two_writers_s: Number | None = None
    model: ModelOutage | None = None
    within_model: bool | None = None
    replay: str | None = None
    stores: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class CellReport:
    """The result of one drill on one system with one profile.

    Attributes:
        verdict: The value of a ``Verdict``, or ``skipped``.
        reason: The cell's last error or reason to skip, or None.
    """

    system: str
    profile: str
    drill: str
    title: str
    sync: str
    verdict: str
    reason: str | None
    figures: CellFigures

    def to_document(self) -> dict[str, JSON]:
        return document_of(self, "system profile drill title sync verdict reason *figures")

    @classmethod
    def from_document(cls, document: Mapping[str, Any]) -> CellReport:
        return value_of(cls, document, figures=value_of(CellFigures, document))


@dataclass(frozen=True, slots=True)
class MatrixReport(Documented):
    """The report of a matrix.

    Attributes:
        complete: Whether all cells have finished.
        names: The names of the drills.
        runs: The requested number of runs per cell.
        drills: The full document of each run, for readers who need more detail than the cells give.
    """

    matrix: str
    verdict: str
    complete: bool
    systems: tuple[str, ...]
    profiles: tuple[str, ...]
    names: tuple[str, ...]
    runs: int
    seed: int
    replay: str
    store: str
    started: str
    duration_s: float
    cells: tuple[CellReport, ...]
    drills: Sequence[Mapping[str, JSON]]

    @property
    def fast_forward_lines(self) -> tuple[str, ...]:
        """A warning if any run used fast-forward to skip the cluster's failure detection time, or else ()."""
        return (SKIPPED_DETECTION,) if any(run.get(FAST_FORWARD) for run in self.drills) else ()

    @property
    def version_lines(self) -> tuple[str, ...]:
        """A warning for each unexpected PostgreSQL version, and then a line with the versions that ran, if any."""
        return version_lines(
            (run.get("postgresql_version"), run.get("version_warning")) for run in self.drills
        )

"""A matrix as reports show it and as it is stored: cells, each a drill on a system with a profile."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from outlast.history.documents import Documented, document_of, value_of
from outlast.history.fast_forward import FAST_FORWARD, SKIPPED_DETECTION
from outlast.history.history import JSON
from outlast.report.postgresql_version import version_lines
from outlast.report.run_report import ModelOutage, Number
from outlast.report.statistics import median_interval


@dataclass(frozen=True, slots=True)
class FigureRange:
    """A figure over the runs of a cell, seconds."""

    median: float
    min: float
    max: float
    values: tuple[float, ...]

    def uncertainty(self) -> str:
        """Return how well the median is known: its interval, or the range of runs that are too few for one."""
        if interval := median_interval(self.values):
            return f"95% CI: {interval[0]:.2f}–{interval[1]:.2f}"
        return "1 run" if len(self.values) == 1 else f"{len(self.values)} runs: {self.min:.2f}–{self.max:.2f}"

    def to_document(self) -> dict[str, JSON]:
        """Return it as it is stored."""
        return document_of(self, "median interval min max values", interval=median_interval(self.values))


@dataclass(frozen=True, slots=True)
class CellFigures(Documented):
    """What the runs of a cell have measured. runs: how many ended. stores: one folder a run; else None without any."""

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
    """One drill on one system with one profile. verdict: skipped, too. reason: why it was skipped or failed."""

    system: str
    profile: str
    drill: str
    title: str
    sync: str
    verdict: str
    reason: str | None
    figures: CellFigures

    def to_document(self) -> dict[str, JSON]:
        """Return it as it is stored."""
        return document_of(self, "system profile drill title sync verdict reason *figures")

    @classmethod
    def from_document(cls, document: Mapping[str, Any]) -> CellReport:
        """Return a cell as it was stored."""
        return value_of(cls, document, figures=value_of(CellFigures, document))


@dataclass(frozen=True, slots=True)
class MatrixReport(Documented):
    """A matrix. complete: whether all cells are there. names: the drills'. runs: asked for a cell.

    drills: each run's document, which are stored beside the cells for whoever wants to look further.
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
        """A warning if detection was skipped in its runs; else nothing."""
        return (SKIPPED_DETECTION,) if any(run.get(FAST_FORWARD) for run in self.drills) else ()

    @property
    def version_lines(self) -> tuple[str, ...]:
        """Which PostgreSQL versions ran, after a warning for each that was not the wanted one."""
        return version_lines(
            (run.get("postgresql_version"), run.get("version_warning")) for run in self.drills
        )

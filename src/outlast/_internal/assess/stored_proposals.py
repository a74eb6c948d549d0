"""Stores what the simulation proposed. Its search depends on the machine's speed, so a resume cannot repeat it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from outlast._internal.assess.cases import Suspicion
from outlast._internal.assess.suspects import Proposals
from outlast._internal.base.config import to_document
from outlast._internal.base.config.loader import stored_drill
from outlast._internal.base.documents import Documented
from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.results.history.assessment import SimulationEffort, UntestedItem
from outlast._internal.results.history.journal import Journal

_FILE: Final = "simulation.jsonl"


@dataclass(frozen=True, slots=True)
class _ProposedDrill:
    drill: Mapping[str, Any]
    suspicion: Suspicion


@dataclass(frozen=True, slots=True)
class _FinishedSimulation(Documented):
    suspects: tuple[_ProposedDrill, ...]
    effort: SimulationEffort | None
    warnings: tuple[str, ...]
    not_tested: tuple[UntestedItem, ...]
    with_fix: bool


def save_proposals(store: Path, proposals: Proposals) -> None:
    """Record a finished simulation in an assessment's directory. Raises HistoryError."""
    drills = [
        _ProposedDrill(to_document(failure.drill), suspicion) for failure, suspicion in proposals.suspects
    ]
    record = _FinishedSimulation(
        tuple(drills),
        proposals.effort,
        tuple(proposals.warnings),
        tuple(proposals.not_tested),
        proposals.with_fix,
    )
    Journal(store / _FILE, _FinishedSimulation).append(record)


def load_proposals(store: Path) -> Proposals | None:
    """Return what ``save_proposals`` recorded, or None. Raises HistoryError."""
    records = Journal(store / _FILE, _FinishedSimulation).records
    if not records:
        return None
    record = records[-1]
    suspects = []
    for proposed in record.suspects:
        drill = stored_drill(proposed.drill, str(store / _FILE))
        suspects.append((FailureMode(drill=drill, origin="simulation"), proposed.suspicion))
    return Proposals(suspects, record.effort, list(record.warnings), list(record.not_tested), record.with_fix)

"""Where an assessment's failures happen, if not in labs that Outlast builds."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from outlast.config import ClusterSpec, DrillSpec
from outlast.errors import OutlastError
from outlast.experiments.campaigns.outcome import RunEnd
from outlast.history._review import ReviewItem
from outlast.history.assessment import Assessment, UntestedItem
from outlast.systems.assessment import FailureMode


@dataclass(frozen=True, slots=True)
class ExcludedFailure:
    """A failure of the list that a place does not run.

    Attributes:
        shortens_list: Whether its absence rules out a pass. Otherwise only a lab can test it.
        is_optional: Whether a fix counts as verified without it, because it reaches beyond the assessed cluster.
    """

    failure: FailureMode
    reason: str
    shortens_list: bool
    is_optional: bool = False


@dataclass(frozen=True, slots=True)
class PlacedRun:
    """One run that an assessment asks of its place.

    Attributes:
        failure: As the place has listed it.
        drill: Its drill, with the assessment's limits.
        spec: The assessed cluster, with ``settings`` applied.
        settings: The remedy to try, or {} for the user's own configuration.
        model_s: The longest outage that the cluster's settings allow for one failover.
        folder: The directory below which the run is stored. It does not exist yet.
    """

    failure: FailureMode
    drill: DrillSpec
    spec: ClusterSpec
    settings: Mapping[str, object]
    model_s: float
    seed: int
    folder: Path


class PlaceUnusableError(OutlastError):
    """No further failure may run. The message gives the cluster's state, and the hint how to repair it."""

    exit_code = 2


class AwaitsOperatorError(PlaceUnusableError):
    """All that is wrong is a stopped server which, by the cluster's design, only an operator starts."""


class AssessedPlace(Protocol):
    """Runs the failures one at a time, on a cluster that the user's own tools have built.

    Attributes:
        title: For the report, such as "in place, on the attached cluster staging".
        tries_fixes: Whether ``run`` accepts settings.
        overhead_s: The usual time that a run takes besides its load.
    """

    title: str
    tries_fixes: bool
    overhead_s: float

    def failures(self, spec: ClusterSpec) -> Sequence[FailureMode | ExcludedFailure]:
        """Return each failure of a cluster's list, adapted or excluded, in the order in which they are to run."""
        ...

    def untested(self, spec: ClusterSpec) -> Sequence[UntestedItem]:
        """Return what that list does not cover here."""
        ...

    def review(self, spec: ClusterSpec) -> tuple[ReviewItem, ...] | None:
        """Return the review of what a cluster runs, or None if there is nothing to review."""
        ...

    def replay(self, failure: str, seed: int) -> str:
        """Return the command that repeats a failure, given its name."""
        ...

    async def run(self, run: PlacedRun) -> RunEnd:
        """Run one drill on a healthy cluster. If this is cancelled, it heals the faults. Raises PlaceUnusableError."""
        ...

    async def leave(self) -> None:
        """Check the cluster after the last run. Raises PlaceUnusableError if the user has to repair it."""
        ...

    def completed(self, assessment: Assessment) -> Assessment:
        """Return the results so far, with what only the place knows."""
        ...

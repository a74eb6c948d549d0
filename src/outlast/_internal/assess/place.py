"""The interface for running an assessment outside Outlast's own labs, for example on an attached cluster."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from outlast._internal.base.config import ClusterSpec, DrillSpec
from outlast._internal.base.errors import OutlastError
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.results.history.assessment import Assessment, UntestedItem
from outlast._internal.results.history.review import ReviewItem


@dataclass(frozen=True, slots=True)
class ExcludedFailure:
    """A failure scenario that an assessment normally runs, but that the chosen environment cannot run.

    Attributes:
        shortens_list: Whether the assessment is incomplete without this failure, so that its verdict cannot be
            ``pass``. It is False, for example, for a failure that needs a lab.
        is_optional: Whether a fix can count as verified without running this failure. This is allowed for a failure
            that would affect more than the assessed cluster.
    """

    failure: FailureMode
    reason: str
    shortens_list: bool
    is_optional: bool = False


@dataclass(frozen=True, slots=True)
class PlacedRun:
    """A request to run one drill of an assessment in an environment other than a lab (an ``AssessedPlace``).

    Attributes:
        failure: The failure, as ``AssessedPlace.failures`` returned it.
        drill: The failure's drill, with the assessment's limits.
        spec: The assessed cluster, with ``settings`` applied.
        settings: The changed settings to try as a fix, or {} for the user's own configuration.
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
    """The cluster is in a state in which no further failure may be run.

    The message describes the state, and the hint explains how to repair the cluster.
    """

    exit_code = 2


class AwaitsOperatorError(PlaceUnusableError):
    """The only problem is a stopped server that, by the cluster's design, an operator must start manually."""


class AssessedPlace(Protocol):
    """An environment that runs an assessment's failures one at a time, on a cluster built by the user's own tools.

    Attributes:
        title: A description for the report, such as "in place, on the attached cluster staging".
        tries_fixes: Whether ``run`` can apply changed settings, so that fixes can be tested.
        overhead_s: The typical duration of a run, not counting its workload.
    """

    title: str
    tries_fixes: bool
    overhead_s: float

    def failures(self, spec: ClusterSpec) -> Sequence[FailureMode | ExcludedFailure]:
        """Return the failure scenarios for the cluster, in the order in which to run them.

        Each is adapted to this environment, or is an ``ExcludedFailure`` if it cannot run here.
        """
        ...

    def untested(self, spec: ClusterSpec) -> Sequence[UntestedItem]:
        """Return the risks that remain untested after running every scenario that this environment supports."""
        ...

    def review(self, spec: ClusterSpec) -> tuple[ReviewItem, ...] | None:
        """Return the results of reviewing the cluster's configuration, or None if there is nothing to review."""
        ...

    def replay(self, failure: str, seed: int) -> str:
        """Return the command that repeats a failure, given its name."""
        ...

    async def run(self, run: PlacedRun) -> RunEnd:
        """Run one drill on a healthy cluster. On cancellation, heal the drill's faults. Raises PlaceUnusableError."""
        ...

    async def leave(self) -> None:
        """Check the cluster after the last run. Raises PlaceUnusableError if the user has to repair it."""
        ...

    def completed(self, assessment: Assessment) -> Assessment:
        """Return the assessment so far, extended with the details that only this environment can provide."""
        ...

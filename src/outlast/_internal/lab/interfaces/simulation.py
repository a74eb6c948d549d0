"""The interface for simulating a cluster in virtual time.

A simulation is used only to suggest which drills are worth running. A verdict always comes from a real cluster.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Protocol

from outlast._internal.base.config.drill import DrillSpec, TimelineEntry
from outlast._internal.base.errors import OutlastError
from outlast._internal.results.history.assessment import TimelineEvent


class SimulationError(OutlastError):
    """The simulation itself failed, so its run says nothing about the cluster."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SimulatedRun:
    """The result of a drill in virtual time. The figures have the same meaning as in the report of a real run.

    Attributes:
        has_primary: Whether exactly one node accepted writes at the end of the drill's recovery period.
        not_rejoined: The nodes that were up at that time but did not follow the primary, if there was one.
        leaderless_s: The longest period without a primary during which no fault was active.
        events: Faults, heals and changes of role or leadership, in order.
        log: The manager's own log, if it was requested.
        ineffective: The steps that were refused or did not take effect. They would make a real run
            ``invalid``.
    """

    acked: int
    acked_lost: int
    two_writers_s: float
    outage_s: float
    leader_changes: int
    has_primary: bool
    not_rejoined: tuple[str, ...]
    leaderless_s: float
    events: tuple[TimelineEvent, ...]
    log: tuple[TimelineEvent, ...] = ()
    ineffective: tuple[str, ...] = ()


class Simulator(Protocol):
    """Runs drills on a model of one cluster. The same drill and seed give the same run on the same version."""

    @property
    def version(self) -> str:
        """The name and version of the program whose code is simulated, such as ``Patroni 4.1.5``."""
        ...

    @property
    def faults(self) -> tuple[TimelineEntry, ...]:
        """A sample timeline entry, with parameters and a typical target, for each modelled fault and action.

        The times in the entries have no meaning.
        """
        ...

    @property
    def not_modelled(self) -> tuple[str, ...]:
        """Descriptions of the behaviour that the model does not simulate."""
        ...

    @property
    def warnings(self) -> tuple[str, ...]:
        """Warnings about settings of this cluster whose effects the model does not simulate."""
        ...

    def run(self, drill: DrillSpec, seed: int, *, log: bool = False) -> SimulatedRun:
        """Run a drill. Raises ConfigError if part of it is not modelled, and SimulationError if the model fails."""
        ...

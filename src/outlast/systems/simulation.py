"""A cluster in virtual time. A simulation proposes drills; only a real cluster gives a verdict."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Protocol

from outlast.config.drill import DrillSpec, TimelineEntry
from outlast.errors import OutlastError
from outlast.history.assessment import TimelineEvent


class SimulationError(OutlastError):
    """The simulation itself failed, so its run says nothing about the cluster."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SimulatedRun:
    """What a drill measured in virtual time. The figures mean what they mean in a real run's report.

    Attributes:
        has_primary: Whether exactly one node took writes by the end of the drill's recovery time.
        not_rejoined: The nodes that were up by then and did not follow that primary.
        leaderless_s: The longest time in which no node was a primary, although no fault was in effect.
        events: Faults, heals and changes of role or leadership, in order.
        log: The manager's own log, if it was asked for.
        ineffective: The steps that were refused or did not take effect. A real run would be ``invalid``.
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
        """The program whose code runs, such as ``Patroni 4.1.5``."""
        ...

    @property
    def faults(self) -> tuple[TimelineEntry, ...]:
        """Each fault and action that it models, with parameters and a usual target. Their times mean nothing."""
        ...

    @property
    def not_modelled(self) -> tuple[str, ...]:
        """What the model leaves out."""
        ...

    @property
    def warnings(self) -> tuple[str, ...]:
        """The settings of this cluster that depend on something which is not modelled."""
        ...

    def run(self, drill: DrillSpec, seed: int, *, log: bool = False) -> SimulatedRun:
        """Run a drill. Raises ConfigError for a part of it that is not modelled, and SimulationError."""
        ...

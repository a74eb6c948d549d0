"""What ``outlast assess`` asks a system: which failures to try, and which settings remove a finding."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal

from outlast.config.drill import DrillSpec
from outlast.history.assessment import FindingKind


@dataclass(frozen=True, slots=True, kw_only=True)
class FailureMode:
    """One experiment of an assessment. Its drill changes no setting of the user's cluster.

    Attributes:
        drill: Its ``name`` identifies the failure, and its ``title`` describes it.
        tolerated: Whether the cluster should keep its primary, so that a failover is a finding.
        needs_failover: Whether the fault lasts so long that another node should take over before it is
            healed.
        needs_manual_recovery: Why the cluster is not expected to recover until the fault is healed, or "".
            That explains the outage, but does not excuse it.
        outlasts_limit: Has no effect, because every fault is held until the clients work again.
        is_brief: Whether its fault is meant to pass by itself, as a network blip does. It is then healed on time,
            and the RTO counts from the healing. That also holds for any deliberate stop or overload, and for a
            sequence of losses.
        unavoidable: Why its downtime is a remaining risk that does not fail an assessment, or "". That is so only for
            a weakness that the track record shows no setting to prevent, and for a lone proxy's own host.
        needs_rto: Has no effect. State a stall that the settings allow as ``extra_outage_s``.
        unseen_loop_s: How much later the manager might notice the fault, depending on where it is in its
            loop. Outlast cannot observe that position.
        extra_outage_s: How much longer than an ordinary failover the settings let this outage last. It raises the
            default limit, but not an RTO that the user specified.
        assumes: What the lab does for the cluster in this failure in place of the user's own means, or "".
    """

    drill: DrillSpec
    origin: Literal["standard", "weakness", "simulation"] = "standard"
    tolerated: bool = False
    needs_failover: bool = False
    needs_manual_recovery: str = ""
    outlasts_limit: bool = False
    needs_rto: bool = False
    unseen_loop_s: float = 0.0
    extra_outage_s: float = 0.0
    is_brief: bool = False
    unavoidable: str = ""
    assumes: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class ObservedSymptom:
    """A confirmed finding, for which a system is asked for remedies.

    Attributes:
        causes: The names of the causes that the run's report gives.
        rto_s: The user's objective, if one was stated.
        _outlasted_failover: Whether the outage went on for good, although another node had been promoted.
        _is_untestable: Whether no run will try a remedy, so that only one for the identified cause may be offered.
    """

    kind: FindingKind
    drill: DrillSpec
    outage_s: float | None = None
    two_writers_s: float | None = None
    causes: tuple[str, ...] = ()
    rto_s: float | None = None
    _outlasted_failover: bool = False
    _is_untestable: bool = False


@dataclass(frozen=True, slots=True)
class Remedy:
    """A change of settings that may remove a finding.

    Attributes:
        settings: The new values, keyed by the cluster file keys that ``--set`` accepts.
        cost: What the user gives up by making the change.
        _erases_data: Whether it does, so that the review's corrections must have failed without it first.
    """

    settings: Mapping[str, object]
    cost: str
    _erases_data: bool = field(default=False, kw_only=True)

"""The types through which a system supplies ``outlast assess`` with failures to test and with remedies."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal

from outlast.config.drill import DrillSpec
from outlast.history.assessment import FindingKind


@dataclass(frozen=True, slots=True, kw_only=True)
class FailureMode:
    """A failure that an assessment tests with one drill. The drill changes no setting of the user's cluster.

    Attributes:
        drill: The drill that injects the failure. Its ``name`` identifies the failure, and its ``title`` describes
            the failure.
        origin: Where the failure comes from: the standard set, a known weakness or a simulation.
        tolerated: Whether the cluster should keep its primary, so that a failover is a finding.
        needs_failover: Whether the fault lasts so long that another node should take over before the fault is
            healed.
        needs_manual_recovery: Why the cluster is not expected to recover until the fault is healed, or "". The text
            explains the outage, but the outage is still a finding.
        outlasts_limit: Unused, and kept for compatibility.
        is_brief: Whether the fault is transient, like a network blip. A transient fault is healed on schedule
            instead of being held until the clients recover, and the RTO counts from the healing. Deliberate stops,
            overloads, sequences of host losses and simulated failures are treated as transient even without this
            flag.
        unavoidable: Why no configuration can prevent this failure's downtime, or "". Such downtime is reported as a
            remaining risk and does not fail the assessment. Set it only for a known weakness that no setting has
            prevented in testing, or for the loss of the only proxy's host.
        needs_rto: Unused, and kept for compatibility. Use ``extra_outage_s`` for a stall that the settings allow.
        unseen_loop_s: How much later the manager might notice the fault, depending on the phase of its main loop.
            Outlast cannot observe that phase.
        extra_outage_s: How much longer than an ordinary failover the settings let this outage last. It raises the
            default downtime limit, but not an RTO that the user specified.
        assumes: A description of what the lab does on the user's behalf in this failure, such as restarting a
            process, or "".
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
    """A confirmed finding of an assessment. It is passed to the system, which proposes remedies.

    Attributes:
        causes: The names of the causes that the run's report identifies.
        rto_s: The user's recovery time objective, or None if the user did not specify one.
        _outlasted_failover: Whether the outage never ended, although another node had been promoted.
        _is_untestable: Whether remedies cannot be verified by a run. The system may then propose only remedies for
            the identified cause.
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
        _erases_data: Whether the change lets the cluster erase a node's data. If the configuration review suggests
            corrections, such a remedy is tried only after an attempt without it has failed.
    """

    settings: Mapping[str, object]
    cost: str
    _erases_data: bool = field(default=False, kw_only=True)

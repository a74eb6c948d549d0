"""The result of ``outlast assess``: what was tried on a cluster, what broke it, and what fixes that."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Literal

from outlast.history._lab_differences import LabDifference
from outlast.history._review import ReviewItem


class FindingKind(StrEnum):
    """What went wrong, the most severe first."""

    LOST_WRITES = "lost_writes"
    TWO_WRITERS = "two_writers"
    NO_FAILOVER = "no_failover"
    NO_REJOIN = "no_rejoin"
    SLOW_RECOVERY = "slow_recovery"
    NEEDLESS_FAILOVER = "needless_failover"


@dataclass(frozen=True, slots=True)
class TimelineEvent:
    """One thing that happened in a real or simulated run, in seconds from the start of the load."""

    at_s: float
    node: str
    text: str


@dataclass(frozen=True, slots=True)
class ConfigChange:
    """How to apply a remedy to one of the user's files.

    Attributes:
        file: The file as the user named it, or "" if the change belongs in no file that was given.
        diff: A unified diff without secrets, or "".
        steps: What the diff does not do, such as a command that changes a running cluster.
    """

    file: str
    diff: str
    steps: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class TriedRemedy:
    """A change of settings for a finding.

    Attributes:
        settings: Keys of the cluster file, as ``--set`` takes them.
        cost: What the user gives up.
        verified: Whether the whole list of failures ran on a real cluster with the recommended change, and showed
            neither the finding nor a new one. For the recommendation itself, no finding may remain.
        corrects_review: Whether it also corrects errors that the review has found.
        result: What that run showed, or why there was none.
        replay: The command that runs the drill with the change.
    """

    settings: Mapping[str, object]
    cost: str
    verified: bool
    result: str = ""
    acked_lost: int | None = None
    outage_s: float | None = None
    changes: tuple[ConfigChange, ...] = ()
    replay: str = ""
    store: str = ""
    corrects_review: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class AssessedFinding:
    """One way in which the cluster breaks.

    Attributes:
        status: ``confirmed`` if it happened on a real cluster, ``suspected`` if only in the simulation.
        failure: The title of the failure that leads to it.
        runs: The real runs of its drill that reached a verdict. ``failed`` counts those that showed it.
        accepted: Whether it is within what the user accepts (``--rpo``), or is a wait by design that no ``--rto``
            forbids, so that it does not fail the assessment.
        remaining_risk: Whether it is accepted because it needs overlapping faults, or no setting prevents it.
        by_design: Whether the configuration allows it on purpose, as asynchronous replication allows lost writes.
        lost_window_s: The time in which the lost writes were acknowledged.
        no_remedy: Why ``remedy`` is None.
        other_failures: The titles of further failures with the same kind of finding and the same remedy.
    """

    kind: FindingKind
    status: Literal["confirmed", "suspected"]
    summary: str
    failure: str
    drill_file: str
    runs: int
    failed: int
    acked_lost: int | None = None
    lost_window_s: float | None = None
    two_writers_s: float | None = None
    outage_s: float | None = None
    accepted: bool = False
    by_design: bool = False
    cause: str = ""
    timeline: tuple[TimelineEvent, ...] = ()
    replay: str = ""
    store: str = ""
    remedy: TriedRemedy | None = None
    no_remedy: str = ""
    other_failures: tuple[str, ...] = ()
    remaining_risk: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class TestedFailure:
    """The measured RPO and RTO of one kind of failure. ``meets_rpo`` and ``meets_rto`` are None if not judged.

    Attributes:
        note: Why the outage is not a recovery time, or was not judged.
        fails_with: The findings of this failure that fail an assessment.
        outage_ended: False if writes had not resumed when the drill ended, so that outage_s is a lower bound.
    """

    __test__ = False  # pytest would collect it by its name

    name: str
    title: str
    origin: Literal["standard", "weakness", "simulation"]
    acked: int | None
    acked_lost: int | None
    lost_window_s: float | None
    two_writers_s: float | None
    outage_s: float | None
    meets_rpo: bool | None
    meets_rto: bool | None
    replay: str = ""
    store: str = ""
    note: str = ""
    fails_with: tuple[FindingKind, ...] = ()
    outage_ended: bool = True


@dataclass(frozen=True, slots=True)
class UntestedItem:
    """Something that the assessment does not cover, and why."""

    what: str
    reason: str


@dataclass(frozen=True, slots=True)
class SimulationEffort:
    """How much was simulated."""

    scenarios: int
    seconds: float


@dataclass(frozen=True, slots=True, kw_only=True)
class RecoveryObjectives:
    """The user's objectives; None where none was stated. An RPO is a number of writes or a time."""

    rto_s: float | None = None
    rpo_writes: int | None = None
    rpo_s: float | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Assessment:
    """Everything that the reports of an assessment show.

    Attributes:
        cluster: The cluster in one line: manager, versions, nodes and synchronous mode.
        store: The directory with the drill files, the runs and this result.
        replay: The command that repeats the assessment.
        ended: Why it ended.
        warnings: What was assumed, and remarks on the configuration or the simulation.
        differences: How the labs differed from the user's files. Unless ``differences_accepted``, a decisive one rules
            out a pass.
        recommendation: One change for all findings. ``patch_file`` holds its diffs, and ``tested_with_fix`` its runs.
        review: What was read from the user's files, without a lab.
    """

    verdict: Literal["pass", "fail", "unknown"]
    cluster: str
    store: str
    replay: str
    simulated: SimulationEffort | None
    findings: tuple[AssessedFinding, ...]
    objectives: RecoveryObjectives = field(default_factory=RecoveryObjectives)
    tested: tuple[TestedFailure, ...] = ()
    not_tested: tuple[UntestedItem, ...] = ()
    warnings: tuple[str, ...] = ()
    recommendation: TriedRemedy | None = None
    sources: tuple[str, ...] = ()
    ended: Literal["complete", "budget", "interrupted"] = "complete"
    started: str = ""
    duration_s: float = 0.0
    differences: tuple[LabDifference, ...] = ()
    differences_accepted: bool = False
    review: tuple[ReviewItem, ...] = ()
    tested_with_fix: tuple[TestedFailure, ...] = ()
    patch_file: str = ""

"""The outcome of one real run: what it found, what it ruled out, or why it is inconclusive."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.results.history.assessment import FindingKind, TimelineEvent
from outlast._internal.results.history.comparison import ComparedMeasure
from outlast._internal.results.history.coverage import HostDuty
from outlast._internal.results.history.diagnosis import QuotedLogLine, ScriptLine
from outlast._internal.results.history.other_routes import OtherRoute
from outlast._internal.results.history.review import ReviewItem

DATA_KINDS: Final = frozenset({FindingKind.LOST_WRITES, FindingKind.TWO_WRITERS})
"""The kinds of finding in which committed data is at stake."""
_KINDS_OF_ANY_RUN: Final = frozenset(FindingKind) - {FindingKind.STEP_FAILED, FindingKind.SITE_FAILS}
"""The kinds that count as evidence once they are ruled out. A stored ``open_kinds`` may lack the others."""


@dataclass(frozen=True, slots=True)
class SyncLoss:
    """How a run weakened synchronous replication.

    Attributes:
        standbys: The fewest standbys that still confirmed each commit, or None if only files were weaker.
        settings: The name and the value of each setting that weakened the commits.
        has_unloaded: Whether the run ended with a weaker setting in a file that awaited a reload.
        was_restored: Whether the run ended with commits that were as safe as at its start.
    """

    standbys: int | None
    was_restored: bool
    settings: frozenset[tuple[str, str]] = frozenset()
    has_unloaded: bool = False


@dataclass(frozen=True, slots=True)
class Occurrence:
    """One occurrence of a finding, in one run.

    Attributes:
        rules: The IDs of the finding's causes: the root-cause rule that matched the run, and any causes of lost
            writes (keys of ``CAUSES``).
        advice: The remedy that the root-cause rule suggests.
        moves: Whether ``advice`` would ``raise`` or ``lower`` a setting, by setting name. It is used to detect
            contradictory advice.
        step: The phase of the failover that never finished or took longest, if no root-cause rule matched.
            Otherwise "".
        caused_by_cluster: Whether a run of the user's program shows the cluster to be at fault.
        stuck_host: The host of the first hop that was stuck, or "".
        stuck_program: The program of that hop, or "".
        stuck_problem: What probes found wrong with that hop, or "" if they did not find it.
        log_lines: The log lines that were new since the fault, the best first.
        script_lines: The lines of the user's scripts that may explain the finding, the best first.
        called_scripts: The paths of the user's scripts that ran after the fault, other than health checks.
        sync_loss: Set if the finding is about synchronous replication, and about no other feature.
    """

    summary: str
    cause: str = ""
    rules: tuple[str, ...] = ()
    advice: str = ""
    timeline: tuple[TimelineEvent, ...] = ()
    moves: Mapping[str, str] = field(default_factory=dict)
    step: str = ""
    caused_by_cluster: bool = False
    stuck_host: str = ""
    stuck_program: str = ""
    stuck_problem: str = ""
    log_lines: tuple[QuotedLogLine, ...] = ()
    script_lines: tuple[ScriptLine, ...] = ()
    called_scripts: tuple[str, ...] = ()
    sync_loss: SyncLoss | None = None


@dataclass(frozen=True, slots=True)
class CommandOutcome:
    """One command of a drill on one host. `error` is "" unless the command itself failed."""

    has_worked: bool
    duration_s: float
    downtime_s: float | None = None
    error: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class RunOutcome:
    """The result of one run of an experiment.

    Attributes:
        found: The findings by kind. A finding that merely follows from another is omitted, such as the outage after
            a missing failover.
        open_kinds: The kinds of finding that the run neither shows nor rules out.
        gap: The reason why the run is inconclusive, in whole or in part, or "" if it is conclusive.
        is_refused: Whether the drill could not be run as requested, so that a retry is pointless.
        is_cluster_error: Whether a cluster error, such as a failed start, ended the run without a report.
        is_program_error: Whether a run of the user's program was aborted, as when the program does not start.
        is_inapplicable: Whether the tested failure cannot happen to the user's program. The assessment can then
            pass without testing that failure.
        unchecked: What the run could not check about the user's program.
        cluster_problems: What stayed broken in the cluster, although it served the user's program again.
        has_other_failure: Whether the run failed a check that does not correspond to any ``FindingKind``.
        is_plain_loss: Whether writes were lost but the data has no other damage. Only such a loss can be acceptable
            under the user's RPO.
        by_design: Whether ``is_plain_loss`` is true and every known cause of the loss is a configuration choice,
            such as asynchronous replication.
        failed_over: Whether another node became the primary.
        recovered_unaided: Whether the longest outage ended before the first healing. False if nothing was healed.
        recovery_s: How many seconds the longest outage continued after the faults were healed. It is set only for
            failures whose downtime limit counts from the healing.
        has_primary: Whether the cluster had a primary in the end.
        error: The full error message and hint, if the run ended without a report or a run of the user's program was
            aborted. The message may quote logs.
        archiver_error: Why archive_command kept failing in the lab, or "".
        already_broken: A message for each cluster feature, such as WAL archiving, that did not work even before the
            faults.
        on_reused_lab: Whether the run reused the lab of an earlier drill instead of starting a new lab.
        differences: How the lab differed from the user's files. Some differences depend on the machine.
        duties: The results of a step of the tour.
        server_review: What SQL checks found on the servers before the faults.
        seen: The summary of each check that did not pass, whether or not it is a finding.
        detour: The node that a step of the tour lost instead of its own, or "".
        failed_script_lines: Each line of the user's scripts that failed during the workload, as ``PATH:LINE``.
        log_templates: If the run has no finding, the ``templates`` of its ``LogSummary``.
        is_measured: Whether the fault took effect under load, so that the figures describe it.
        is_lab_in_doubt: Whether a check failed, but a difference from the user's files may be the cause.
        blamed_differences: The names of such differences.
        other_routes: The routes that reached the primary while the clients' guessed route did not.
        fails_only_by_guess: Whether one of those met the downtime limit. ``gap`` then has each route's result.
        commands: The commands that the drill ran, in order.
        remaining_risk: Why the run's outage lasted until an operator ended it, if no setting prevents that, or "".
        down_part: How much of the user's program ``outage_s`` concerns, if the rest worked, or "".
    """

    seed: int
    found: Mapping[FindingKind, Occurrence] = field(default_factory=dict)
    open_kinds: frozenset[FindingKind] = frozenset(FindingKind)
    gap: str = ""
    is_refused: bool = False
    is_cluster_error: bool = False
    has_other_failure: bool = False
    acked: int | None = None
    acked_lost: int | None = None
    lost_window_s: float | None = None
    two_writers_s: float | None = None
    outage_s: float | None = None
    is_plain_loss: bool = False
    by_design: bool = False
    failed_over: bool = False
    recovered_unaided: bool = False
    store: str = ""
    outage_ended: bool = True
    error: str = ""
    archiver_error: str = ""
    already_broken: Mapping[str, str] = field(default_factory=dict)
    versions: Mapping[str, str] = field(default_factory=dict)
    differences: tuple[LabDifference, ...] = ()
    recovery_s: float | None = None
    has_primary: bool = True
    on_reused_lab: bool = False
    is_program_error: bool = False
    compared: tuple[ComparedMeasure, ...] = ()
    not_compared: tuple[str, ...] = ()
    is_inapplicable: bool = False
    unchecked: tuple[str, ...] = ()
    cluster_problems: tuple[str, ...] = ()
    duties: tuple[HostDuty, ...] = ()
    server_review: tuple[ReviewItem, ...] = ()
    seen: tuple[str, ...] = ()
    detour: str = ""
    failed_script_lines: tuple[str, ...] = ()
    log_templates: Mapping[str, float] = field(default_factory=dict)
    is_measured: bool = False
    is_lab_in_doubt: bool = False
    blamed_differences: tuple[str, ...] = ()
    other_routes: tuple[OtherRoute, ...] = ()
    fails_only_by_guess: bool = False
    commands: tuple[CommandOutcome, ...] = ()
    remaining_risk: str = ""
    down_part: str = ""

    @property
    def is_evidence(self) -> bool:
        """Whether the run shows or rules out at least one kind of finding."""
        return bool(self.found) or self.rules_anything_out

    @property
    def rules_anything_out(self) -> bool:
        """Whether the run shows that at least one kind of finding is absent."""
        return bool(_KINDS_OF_ANY_RUN - self.open_kinds - self.found.keys())

    @property
    def has_failed_duty(self) -> bool:
        return any(duty.state == "failed" for duty in self.duties)

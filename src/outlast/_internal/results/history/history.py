"""A run's history: the clients' operations, and everything else that checkers compare them with.

A history is immutable and refers to nothing that is running, so it can be loaded from a stored run and
checked years later.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING, Final

from outlast._internal.base.documents import JSON

if TYPE_CHECKING:  # some of these import numpy, which most commands do not need
    from outlast._internal.results.history.changes import StreamEvent
    from outlast._internal.results.history.connections import ConnectionAttempt
    from outlast._internal.results.history.features import FeatureRecord
    from outlast._internal.results.history.lateness import Lateness
    from outlast._internal.results.history.op import I64, Ops
    from outlast._internal.results.history.operator_actions import OperatorAction
    from outlast._internal.results.history.programs import ProgramRecord


SILENCING_FAULTS: Final = ("host_power_off", "host_frozen", "power_loss", "net_blackhole")
"""The faults that leave a host's connections open, without any reply."""
MISSED_CLIENTS: Final = "missed_clients"
"""The key in the details of such a fault, if it may have come between two connections of the user's program."""
POWER_LOSS: Final = "power_loss"
"""The name of the fault that discards the writes that have not reached the disk."""

STEADY_S: Final = 6.0
"""How long service must last to end an outage while its fault lasts.

Two keepalived hosts that each announce one address every 5 s give the clients up to 5 s of service at a time.
"""


class Ending(StrEnum):
    """How a fault turned out, if it did not simply last until it was healed."""

    COMPLETED = "completed"
    """A one-time action finished, such as a reboot or a switchover."""
    RECOVERED = "recovered"
    """The cluster got rid of the fault by itself, for example by restarting a killed process."""
    INTERRUPTED = "interrupted"
    """Another step of the timeline ended the fault, for example by powering off the target's host."""
    LEAKED = "leaked"
    """The fault ended although it should have lasted, so the run did not test what it was meant to test."""
    HUNG = "hung"
    """The manager accepted an operation and did not finish it in time."""
    FAILED = "failed"
    """The user's command exited with an error, or ran out of time."""


@dataclass(frozen=True, slots=True)
class FaultRecord:
    """One injection of a fault.

    Attributes:
        targets: The nodes or hosts to which the fault was applied.
        planned_ns: When the plan scheduled the injection.
        started_ns: When the injection began.
        at_ns: When the injection returned.
        healing_ns: When the healing began, or None if it never did.
        healed_ns: When the healing finished, or None if it never did.
        effective: Whether ``evidence`` shows that the fault took effect, or None if that is unknown.
        details: The choices that the injection made, and what was measured of its effect.
        ended_ns: When the fault's effect ended, if that was before the healing.
        ending: An ``Ending``, or "" if the fault was not seen to end early or to hang.
        ending_evidence: The evidence for ``ending``.
    """

    fault: str
    targets: tuple[str, ...]
    planned_ns: int
    started_ns: int
    at_ns: int
    healed_ns: int | None
    effective: bool | None
    evidence: str
    params: Mapping[str, JSON] = field(default_factory=dict)
    healing_ns: int | None = None
    details: Mapping[str, JSON] = field(default_factory=dict)
    ended_ns: int | None = None
    ending: str = ""
    ending_evidence: str = ""
    permanent: bool = False
    """Whether the drill specified ``heal: never``, so that the fault was still active when the data was read back."""
    left_down: tuple[str, ...] = ()
    """The targets whose server stayed down after the healing, because only an operator would start it."""

    @property
    def end_ns(self) -> int | None:
        """When the fault actually ended, by itself or by being healed, or None if it never did."""
        return self.healed_ns if self.ended_ns is None else self.ended_ns

    @property
    def means(self) -> tuple[str, ...]:
        """The mechanisms that implemented the fault. They can differ between kernels."""
        return means(self.details)


def excused_nodes(faults: Iterable[FaultRecord]) -> frozenset[str]:
    """Return the members that need not be running at the end of a run.

    These are the targets of faults that are never healed, and the servers that only an operator would start again.
    """
    return frozenset(
        name for fault in faults for name in (fault.targets if fault.permanent else fault.left_down)
    )


def means(details: Mapping[str, JSON]) -> tuple[str, ...]:
    """Return the ``mechanisms`` entry of a fault's details."""
    mechanisms = details.get("mechanisms")
    return tuple(str(name) for name in mechanisms) if isinstance(mechanisms, list) else ()


NO_POSITION: Final = "running, position not shown"
"""The ``NodeObservation.state`` of a node that responds, but does not report its timeline or its log position."""


@dataclass(frozen=True, slots=True)
class NodeObservation:
    """The state of one node at one moment during the run.

    Attributes:
        source: Where the observation came from. ``node`` is the node itself, ``dcs`` the leader key, and ``balancer``
            the load balancer. ``replication`` is the primary's report on a standby. ``consensus`` names the member
            that leads the consensus store.
        role: ``primary``, ``standby``, ``leader``, or "" if the source reports no role or did not respond.
        timeline: The node's timeline, or 0 if it is unknown.
        lsn: The node's WAL position, or 0 if it is unknown.
        state: For the source ``replication``, this is the standby's state as the primary reports it.
        durability: What a primary waits for before it acknowledges a commit. It is ``off`` (nothing),
            ``local`` (its own disk, because of ``synchronous_commit``), ``async`` (its own disk, because no
            standby is named) or ``sync`` (a standby). It is "" for other nodes, or if it is unknown.
            For the source ``replication``, it is ``sync`` if commits may wait for that standby, or else ``async``.
        replay_lag_s: For the source ``replication``, the standby's highest lag since the previous
            observation.
        lag_bytes: For the source ``replication``, how much WAL the standby has not yet replayed.
        synced: False for a server that runs with ``fsync=off``, whose commits are acknowledged while they are
            only in memory.
        commit: The clients' ``synchronous_commit`` on a server, or "" if it is the default or unknown.
        sync_standbys: The number of standbys that a primary's ``synchronous_standby_names`` demands, if it is known.
            A standby has one only if no manager would replace it on promotion.
        asked_standbys: The number of synchronous standbys that Patroni's dynamic configuration asks for, if it is
            known.
        has_altered_names: Whether ``synchronous_standby_names`` is known to come from ALTER SYSTEM.
        is_strict: Whether Patroni's dynamic configuration is known to have ``synchronous_mode_strict``.
        other_confirmers: How many clients other than the cluster's standbys can confirm a primary's commits.
        unloaded: The settings in the server's files that would weaken its commits after a reload, or "".
    """

    at_ns: int
    node: str
    source: str
    role: str
    timeline: int
    lsn: int
    state: str = ""
    durability: str = ""
    replay_lag_s: float | None = None
    lag_bytes: int | None = None
    synced: bool = True
    commit: str = ""
    sync_standbys: int | None = None
    asked_standbys: int | None = None
    has_altered_names: bool = False
    is_strict: bool = False
    other_confirmers: int = 0
    unloaded: str = ""


TOOL: Final = "tool"
"""The node name in resource samples that represents Outlast's own process and its workers."""


@dataclass(frozen=True, slots=True)
class ResourceSample:
    """A node's anonymous resident memory, open descriptors and disk space. For ``TOOL``: only resident memory."""

    at_ns: int
    node: str
    pid: int
    memory_bytes: int
    descriptors: int
    disk_bytes: int


NO_TABLE = "no such table"
"""The hash that is recorded for a table that a node does not have."""


@dataclass(frozen=True, slots=True)
class LogExcerpt:
    """A line from a program's log. It represents ``times`` lines that differ only in their numbers.

    Attributes:
        at_ns: The time of the first of these lines.
        log: The name of the log.
        last_ns: The time of the last of these lines, or 0 if that is unknown.
    """

    at_ns: int
    node: str
    log: str
    text: str
    times: int = 1
    last_ns: int = 0

    @property
    def words(self) -> str:
        """The line formatted for a message, with its log, its node and its number of repeats."""
        often = f" ({self.times} times)" if self.times > 1 else ""
        return f"{self.log} on {self.node}: {self.text}{often}"


@dataclass(frozen=True, slots=True)
class NodeContent:
    """A summary of one node's data at the log position ``lsn``. For PostgreSQL: each table's hash and row count."""

    node: str
    lsn: int
    table_hashes: Mapping[str, str]
    row_counts: Mapping[str, int]


@dataclass(frozen=True, slots=True)
class FinalRead:
    """The data on the surviving timeline, read after the faults are healed and the standbys have caught up.

    Attributes:
        at_ns: When the data was read. For PostgreSQL, this is when the read began.
        values: The values that each workload's data contains, as a sorted int64 array, by workload name. A workload
            may add further arrays under keys that start with its name.
        contents: One entry for each node that was compared.
        missing: The nodes that should have returned and caught up, but did not.
        timeline_starts: Each surviving timeline, with the LSN at which it forked from its parent.
        strays: The values, by workload, of each reachable PostgreSQL node whose data may differ from the primary's.
        removed: The nodes that were removed during the run.
    """

    primary: str
    timeline: int
    lsn: int
    at_ns: int
    values: Mapping[str, I64]
    contents: tuple[NodeContent, ...]
    missing: tuple[str, ...] = ()
    timeline_starts: tuple[tuple[int, int], ...] = ()
    strays: Mapping[str, Mapping[str, I64]] = field(default_factory=dict)
    removed: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class RestoredRead:
    """The contents of a server that was restored from a backup and the WAL archive after the workload ended.

    Attributes:
        target: A description of the recovery target.
        backup: The backup's label.
        timeline: The restored server's own timeline.
        lsn: The position at which that timeline begins.
        took_s: How long it took until the server accepted writes.
        before_ns, after_ns: Monotonic times that bracket the recovery target. They are None if the target is
            the end of the archive.
        values: The sorted int64 values in each workload's table, by workload.
        trouble: Why the restore or the read failed, or "".
    """

    target: str
    backup: str = ""
    timeline: int = 0
    lsn: int = 0
    took_s: float = 0.0
    before_ns: int | None = None
    after_ns: int | None = None
    values: Mapping[str, I64] = field(default_factory=dict)
    trouble: str = ""


@dataclass(frozen=True, slots=True)
class History:
    """The record of a run, which is the input of every checker. Histories from other tools have only operations.

    Attributes:
        start_ns, end_ns: When the workload started and ended, in monotonic time.
        complete: False if the workload ended early.
        restored: The result of a restore from backup, or None if there was no restore.
        lateness: Outlast's own delays and the machine's load, or None if they were not recorded.
        said: Excerpts from the cluster's logs.
        changes: What a logical replication consumer received.
        resources: The samples of resource usage, ordered by time.
        connections: Outlast's attempts during the run to open a new connection and commit a write on it, ordered by
            time.
        features: Whether features such as WAL archiving worked before and after the faults. It is None if they were
            not observed, for example because the cluster did not recover.
        steady_s: The run's own ``STEADY_S``. It is 0 for a stored run in which any commit ended an outage.
    """

    ops: Ops
    faults: tuple[FaultRecord, ...] = ()
    observations: tuple[NodeObservation, ...] = ()
    final: FinalRead | None = None
    start_ns: int = 0
    end_ns: int = 0
    complete: bool = True
    restored: RestoredRead | None = None
    lateness: Lateness | None = None
    said: tuple[LogExcerpt, ...] = ()
    changes: tuple[StreamEvent, ...] = ()
    resources: tuple[ResourceSample, ...] = ()
    operator_actions: tuple[OperatorAction, ...] = ()
    connections: tuple[ConnectionAttempt, ...] = ()
    programs: tuple[ProgramRecord, ...] = ()
    features: FeatureRecord | None = None
    steady_s: float = STEADY_S

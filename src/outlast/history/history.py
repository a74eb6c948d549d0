"""A run's history: the ops of its clients and everything they must be read against.

Frozen, and free of any live thing: it is read from a store and can be judged years later.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:  # numpy: most commands look at no op
    from outlast.history._connections import ConnectionAttempt
    from outlast.history._programs import ProgramRecord
    from outlast.history.changes import StreamEvent
    from outlast.history.lateness import Lateness
    from outlast.history.op import I64, Ops
    from outlast.history.operator_actions import OperatorAction

JSON = str | int | float | bool | None | list["JSON"] | dict[str, "JSON"]
"""Any JSON value."""


POWER_LOSS: Final = "power_loss"
"""The fault that takes with it what was not synced to a disk."""


class Ending(StrEnum):
    """Why a fault did not last until it was healed."""

    COMPLETED = "completed"
    """A one-off action was over, such as a reboot or a switchover."""
    RECOVERED = "recovered"
    """The cluster got rid of the fault by itself, for example by restarting a killed process."""
    INTERRUPTED = "interrupted"
    """Another step of the timeline ended it, for example by powering off its host."""
    LEAKED = "leaked"
    """It should have lasted and did not, so the run did not test what it was meant to."""
    HUNG = "hung"
    """The manager accepted an operation and did not finish it in time."""


@dataclass(frozen=True, slots=True)
class FaultRecord:
    """One injection of a fault.

    targets: nodes or hosts it was applied to. planned_ns: when the plan wanted it; started_ns, at_ns: when its
    injection began and had returned; healing_ns, healed_ns: when its healing began and had returned, None if never.
    effective: whether ``evidence`` shows that it took effect; None when that is unknown. details: what the
    injection decided. ended_ns: when its effect ended, if that was before its healing. ending: why, an ``Ending``,
    or "" for a fault that held until it was healed; ending_evidence: what showed that.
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
    """Whether the drill said ``heal: never``, so that it stayed through the final read."""
    left_down: tuple[str, ...] = ()
    """The targets whose server stayed down after the healing, because only an operator would start it."""

    @property
    def end_ns(self) -> int | None:
        """When the fault really ended, by itself or by its healing; None if it never did."""
        return self.healed_ns if self.ended_ns is None else self.ended_ns

    @property
    def means(self) -> tuple[str, ...]:
        """By what it was done, where kernels differ in what they have."""
        return means(self.details)


def excused_nodes(faults: Iterable[FaultRecord]) -> frozenset[str]:
    """Return the members that need not be back at the end of a run, because they are never healed or started."""
    return frozenset(
        name for fault in faults for name in (fault.targets if fault.permanent else fault.left_down)
    )


def means(details: Mapping[str, JSON]) -> tuple[str, ...]:
    """Return what a fault noted as its ``mechanisms``."""
    mechanisms = details.get("mechanisms")
    return tuple(str(name) for name in mechanisms) if isinstance(mechanisms, list) else ()


NO_POSITION: Final = "running, position not shown"
"""The state of a node that answers, but refuses to show its timeline or its position in the log."""


@dataclass(frozen=True, slots=True)
class NodeObservation:
    """What one node showed at one moment, sampled during the run.

    role: ``primary``, ``standby`` or ``""`` when the node did not answer. timeline, lsn: 0 when unknown.
    source: who said so (``node`` itself, ``manager``, ``dcs``, ``replication``: the primary of its standbys,
    ``consensus``: which member leads the store, role ``leader``).
    durability: what a primary waits for before it acknowledges: ``off`` (nothing), ``local`` (its own disk, by
    synchronous_commit), ``async`` (its own disk, since no standby is named) or ``sync`` (a standby); "" for others.
    replay_lag_s: with the source ``replication``, what the
    primary says of this standby: the longest lag since the observation before; state is the standby's then.
    lag_bytes: likewise, what it has not replayed now. synced: False for a server that syncs nothing to its disk
    (fsync=off), so that what it waits for is in memory only.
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


TOOL: Final = "tool"
"""Outlast's own process and its load's, among the names of those whose resources are sampled."""


@dataclass(frozen=True, slots=True)
class ResourceSample:
    """What a member held at one moment: anonymous resident memory, open descriptors, and its host's files."""

    at_ns: int
    node: str
    pid: int
    memory_bytes: int
    descriptors: int
    disk_bytes: int


NO_TABLE = "no such table"
"""What a node's content hash says of a table that it does not have."""


@dataclass(frozen=True, slots=True)
class Said:
    """What a program said in its log: the first of ``times`` lines that differ in figures only.

    log: its name. last_ns: when the last of them came; 0 where that is not known.
    """

    at_ns: int
    node: str
    log: str
    text: str
    times: int = 1
    last_ns: int = 0

    @property
    def words(self) -> str:
        """Who said what, how often, in a clause."""
        often = f" ({self.times} times)" if self.times > 1 else ""
        return f"{self.log} on {self.node}: {self.text}{often}"


@dataclass(frozen=True, slots=True)
class NodeContent:
    """A hash of each of one node's tables in the final read, at an LSN that the node had replayed."""

    node: str
    lsn: int
    table_hashes: Mapping[str, str]
    row_counts: Mapping[str, int]


@dataclass(frozen=True, slots=True)
class FinalRead:
    """The data on the surviving timeline, read after the faults are healed and the standbys have caught up.

    Attributes:
        at_ns: When the read from ``primary`` began.
        values: Sorted int64 values by workload name. A workload's other data is named after it.
        contents: One entry for each node that was compared.
        missing: The nodes that did not return or catch up.
        timeline_starts: Each surviving timeline, with the LSN at which it left its parent.
        strays: The values, by workload, of reachable nodes that differ from the primary.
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
    """What a server held that was restored from a backup and the archive, once the load was over.

    target: in words. backup: its label. timeline: its own; lsn: where that begins. took_s: until it took writes.
    before_ns, after_ns: monotonic; the instant that was restored to lies between them, None for the archive's end.
    values: what a workload's table held, by workload, sorted int64. trouble: why nothing was restored, or "".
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
    """The input of a checker. Histories from other tools have only operations.

    The workload ran from ``start_ns`` to ``end_ns``, in monotonic time; ``complete`` is False if it ended early.
    Where they were recorded, ``said`` holds log excerpts, ``lateness`` Outlast's own delays, ``restored`` the result
    of a restore, and ``changes`` the logical replication stream. The samples in ``resources`` and the probe's
    attempts in ``connections`` are ordered by time.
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
    said: tuple[Said, ...] = ()
    changes: tuple[StreamEvent, ...] = ()
    resources: tuple[ResourceSample, ...] = ()
    operator_actions: tuple[OperatorAction, ...] = ()
    connections: tuple[ConnectionAttempt, ...] = ()
    programs: tuple[ProgramRecord, ...] = ()

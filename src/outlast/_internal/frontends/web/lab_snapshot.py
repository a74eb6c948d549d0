"""Snapshots of a lab for the web page, and log entries that describe the changes between them. There is no I/O here."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import asdict, dataclass, field, replace
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.monitoring.exporter.sample import NodeSample
from outlast._internal.results.history.live import Live


@dataclass(frozen=True, slots=True)
class NodeSnapshot:
    """The state of one node.

    Attributes:
        role: For example ``primary``, ``standby``, ``read-only`` or ``dcs``. A node outside the DCS is ``silent`` if
            it is unreachable, and "" before the first probe.
        state: The state that the cluster manager reports, as in ``outlast status``.
        lag_bytes: The replication lag that the primary reports for this node, or None if it reports none.
        write_obstacle: Why the node is not writable although it is a primary, or "".
        is_late: Whether an answer is overdue. The node's state is then not known, and the fields hold the last one.
        may_be_primary: Whether the node was a primary when it fell silent, and is not known to be down.
    """

    name: str
    role: str
    address: str = ""
    state: str = ""
    healthy: bool = True
    timeline: int = 0
    lag_bytes: int | None = None
    sync: str = ""
    write_obstacle: str = ""
    is_late: bool = False
    may_be_primary: bool = False


@dataclass(frozen=True, slots=True)
class LinkSnapshot:
    """A network fault on the link from ``source`` to ``destination``.

    Attributes:
        kind: ``cut``, ``slow`` or ``lossy``.
        words: A description for the user, such as "100 ms delay".
    """

    source: str
    destination: str
    kind: str
    words: str


@dataclass(frozen=True, slots=True)
class OpenFault:
    """A fault that has been injected and not yet healed."""

    fault: str
    targets: tuple[str, ...]
    key: str

    @property
    def label(self) -> str:
        """The fault's name on a chart."""
        targets = ", ".join(self.targets)
        return f"stopped {targets}" if self.fault == _STOP else f"{self.fault} on {targets}"

    def start_entry(self) -> LogEntry:
        """Return the log entry for the injection."""
        return LogEntry("fault", self.label if self.fault == _STOP else f"injected {self.label}")

    def end_entry(self) -> LogEntry:
        """Return the log entry for the healing."""
        if self.fault == _STOP:
            return LogEntry("heal", f"started {', '.join(self.targets)}")
        return LogEntry("heal", f"healed {self.label}")


_STOP: Final = "stop_all_start_all"
"""The fault with which ``outlast stop`` is recorded."""

_NOUNS: Final = {"read-only": "read-only replica"}
_PHASES: Final = {
    "load": "the workload is running",
    "recovering": "waiting for the cluster to recover",
    "judging": "checking the results",
}

UNKNOWN: Final = "?"
"""The value of ``LabSnapshot.lock`` until the leader lock is first read."""


@dataclass(frozen=True, slots=True)
class LabSnapshot:
    """The state of a lab at one moment.

    Attributes:
        missing: Why the cluster is not healthy, or "" if it is.
        lock: The holder of the leader lock, or None if the lock is free. It stays ``UNKNOWN`` for a system that
            has no such lock.
    """

    lab: str
    system: str
    profile: str
    sync: str
    nodes: tuple[NodeSnapshot, ...] = ()
    primary: str | None = None
    missing: str = ""
    lock: str | None = UNKNOWN
    links: tuple[LinkSnapshot, ...] = ()
    faults: tuple[OpenFault, ...] = ()
    run: Live | None = field(default=None)
    changed_timeouts: Mapping[str, int] = field(default_factory=dict)

    def document(self) -> dict[str, JSON]:
        """Return the snapshot as a JSON object, including ``trouble``."""
        document: dict[str, JSON] = {**asdict(self), "trouble": self.trouble}
        return document

    @property
    def primaries(self) -> list[str]:
        """The nodes that are known to be primaries now."""
        return [node.name for node in self.nodes if node.role == "primary" and not node.is_late]

    @property
    def primary_trouble(self) -> str:
        """What to report while no primary answers."""
        if silent := [node.name for node in self.nodes if node.may_be_primary]:
            return f"the primary is not known: {', '.join(silent)} did not answer in time"
        return "the cluster has no primary"

    @property
    def trouble(self) -> str:
        """A description of what is wrong, or "" if nothing is.

        The description uses the nodes' own roles first, because the nodes are polled more often than the cluster
        manager. The fallback is the cluster's health message in ``missing``.
        """
        primaries = self.primaries
        silent = [node.name for node in self.nodes if node.role == "silent"]
        if len(primaries) > 1:
            return f"split brain: {' and '.join(primaries)} accept writes"
        if self.primary is None and all(node.role for node in self.nodes):
            return self.primary_trouble
        for node in self.nodes:
            if node.name == self.primary and node.write_obstacle:
                return f"{node.name} is not writable: {node.write_obstacle}"
        if silent:
            return f"{', '.join(silent)} {'is' if len(silent) == 1 else 'are'} unreachable"
        return self.missing

    def with_node(self, node: NodeSnapshot) -> LabSnapshot:
        """Return a copy with one node replaced, and with ``primary`` set to the primary on the highest timeline."""
        nodes = tuple(node if known.name == node.name else known for known in self.nodes)
        leads = next((known.name for known in _by_timeline(nodes) if known.role == "primary"), None)
        return replace(self, nodes=nodes, primary=leads)


@dataclass(frozen=True, slots=True)
class LogEntry:
    """A line of the page's event log.

    Attributes:
        kind: The line's category: ``fault``, ``heal``, ``role``, ``bad``, ``good`` or ``plain``.
    """

    kind: str
    text: str


def _by_timeline(nodes: tuple[NodeSnapshot, ...]) -> list[NodeSnapshot]:
    return sorted(nodes, key=lambda node: node.timeline, reverse=True)


def log_entries(before: LabSnapshot, now: LabSnapshot) -> Iterator[LogEntry]:
    """Yield the log entries that describe the changes between two snapshots."""
    was = {node.name: node for node in before.nodes}
    for node in now.nodes:
        yield from _node_entries(was.get(node.name), node)
    primaries = now.primaries
    if len(primaries) > 1 and len(before.primaries) < 2:
        yield LogEntry("bad", f"split brain: {' and '.join(primaries)} accept writes")
    if now.primary is None and before.primary is not None:
        yield LogEntry("bad", f"{now.primary_trouble} (the last one was {before.primary})")
    if now.lock != before.lock and UNKNOWN not in (now.lock, before.lock):
        change = (
            f"{now.lock} acquired the leader lock"
            if now.lock
            else f"{before.lock} no longer holds the leader lock"
        )
        yield LogEntry("role", change)
    open_before, open_now = ({fault.key: fault for fault in scene.faults} for scene in (before, now))
    for key, fault in open_now.items():
        if key not in open_before:
            yield fault.start_entry()
    for key, fault in open_before.items():
        if key not in open_now:
            yield fault.end_entry()
    leaderless = now.primary is None and now.missing
    if now.missing and not before.missing and not leaderless:
        yield LogEntry("bad", now.missing)
    elif _is_healthy(now) and not _is_healthy(before):
        yield LogEntry("good", "the cluster is healthy")
    yield from run_entries(before.run, now.run)


def _is_healthy(scene: LabSnapshot) -> bool:
    return not scene.missing and not any(node.write_obstacle for node in scene.nodes)


def _node_entries(before: NodeSnapshot | None, now: NodeSnapshot) -> Iterator[LogEntry]:
    if before is None or before.role == "":
        return
    if now.role == "silent" and before.role != "silent":
        yield LogEntry("bad", f"{now.name} is unreachable")
    elif now.role == "primary" and now.write_obstacle:
        if (before.role, before.write_obstacle) != (now.role, now.write_obstacle):
            yield LogEntry("bad", f"{now.name} is not writable: {now.write_obstacle}")
    elif now.role == "primary" and before.write_obstacle:
        yield LogEntry("role", f"{now.name} is now the writable primary on timeline {now.timeline}")
    elif now.role == "primary" and (before.role != "primary" or now.timeline != before.timeline):
        yield LogEntry("role", f"{now.name} is now the primary on timeline {now.timeline}")
    elif now.role != before.role:
        yield LogEntry(
            "role",
            f"{now.name} is now a {_NOUNS.get(now.role, now.role)}"
            + (f" on timeline {now.timeline}" if now.timeline else ""),
        )
    elif now.timeline > before.timeline > 0:
        yield LogEntry("role", f"{now.name} switched to timeline {now.timeline}")
    elif now.role not in ("primary", "standby", "read-only", "silent") and now.healthy != before.healthy:
        yield LogEntry("good" if now.healthy else "bad", f"{now.name} is {now.state or 'unreachable'}")


def run_entries(before: Live | None, now: Live | None) -> Iterator[LogEntry]:
    """Yield the log entries that describe a run's progress between two samples."""
    if now is None:
        return
    if before is None or before.run != now.run:
        if now.verdict is None:
            yield LogEntry("plain", f"{now.drill} started")
        return
    if now.verdict is not None and before.verdict is None:
        yield LogEntry(
            "good" if now.verdict == "pass" else "bad", f"{now.drill} finished with the verdict {now.verdict}"
        )
    elif now.phase != before.phase:
        yield LogEntry("plain", f"{now.drill}: {_PHASES.get(now.phase, now.phase)}")


@dataclass(frozen=True, slots=True)
class NodeFigures:
    """A node's activity: its current connection counts, and its rates per second."""

    connections: int
    reading: int
    writing: int
    commits: float
    inserts: float
    rows_written: float
    rows_read: float
    scans: float
    write_transactions: float = 0.0


def figures(before: NodeSample, now: NodeSample, seconds: float) -> NodeFigures:
    """Return a node's activity between two samples that are ``seconds`` apart. A counter that was reset gives 0."""

    def rate(name: str) -> float:
        if getattr(now, name) is None or getattr(before, name) is None:
            return 0.0
        grown = int(getattr(now, name)) - int(getattr(before, name))
        return round(max(0, grown) / max(seconds, 1e-3), 1)

    return NodeFigures(
        connections=now.connections,
        reading=now.reading,
        writing=now.writing,
        commits=rate("committed"),
        inserts=rate("inserted"),
        rows_written=round(rate("inserted") + rate("updated") + rate("deleted"), 1),
        rows_read=rate("rows_read"),
        scans=rate("sequential_scans"),
        write_transactions=rate("write_transactions"),
    )

"""The exporter's state: the latest samples, and the values derived from them. This module does no I/O."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from outlast._internal.base.clock import seconds_between
from outlast._internal.monitoring.exporter.config import ExporterConfig, ExporterTarget
from outlast._internal.monitoring.exporter.sample import NodeSample, StandbySample
from outlast._internal.results.history.live import Live

_COUNTED: Final = (
    "inserted",
    "updated",
    "deleted",
    "committed",
    "rolled_back",
    "sequential_scans",
    "rows_read",
)
POSITIONS_MAX: Final = 900
"""How many of the primary's WAL positions are kept. At one per second, lag is measurable up to 15 minutes."""


@dataclass(slots=True)
class NodeSamples:
    """The probe results for one server.

    Attributes:
        is_up: Whether ``sample`` is the server's current state.
        is_late: Whether an answer is overdue, so that the server is not known to be either up or down.
        has_timed_out: Whether the last probe failed without any answer, not even a refusal.
        sample: The last successful sample, which is kept while the server is down.
        why: The first line of the last probe's error, or "".
        write_obstacle: Why the server is not writable although it is a primary, or "".
    """

    target: ExporterTarget
    is_up: bool = False
    sample: NodeSample | None = None
    sampled_ns: int = 0
    took_s: float = 0.0
    why: str = ""
    downs: int = 0
    write_obstacle: str = ""
    is_late: bool = False
    has_timed_out: bool = False


@dataclass(frozen=True, slots=True)
class ManagerSample:
    """What a cluster manager reports about one node.

    Attributes:
        is_up: Whether the manager on the node is healthy. With Pgpool-II, whether it considers the node up.
        state: The manager's name for the node's state.
        can_promote: Whether the manager's state suggests that it could promote the node, or None if unknown.
        health: The result of pg_auto_failover's health check: −1 for unknown, 0 for bad, 1 for good.
        state_code: The numeric code of the pg_auto_failover state, or None on other systems.
        selects: The number of SELECTs that Pgpool-II has sent to the node, or None if that is unknown.
    """

    is_up: bool
    state: str
    can_promote: bool | None = None
    health: int = -1
    state_code: int | None = None
    selects: int | None = None


@dataclass(frozen=True, slots=True)
class MemberSample:
    """One sample of a consensus store member. ``term`` and ``index`` are None if it did not respond."""

    is_up: bool
    is_leader: bool = False
    has_leader: bool = False
    term: int | None = None
    index: int | None = None


@dataclass(frozen=True, slots=True)
class StoreSample:
    """One sample of the entire consensus store. ``has_quorum`` is True if a quorum read succeeded."""

    members: Mapping[str, MemberSample] = field(default_factory=dict)
    has_quorum: bool = False


@dataclass(frozen=True, slots=True)
class LagSample:
    """A standby's lag behind the primary.

    Attributes:
        bytes: The amount of WAL that the standby has not replayed.
        seconds: The age of the oldest WAL that the standby has not replayed.
    """

    bytes: int
    seconds: float


@dataclass(slots=True)
class LabSamples:
    """The latest samples of everything in a lab.

    Attributes:
        primary: The primary on the newest timeline, or None. ``followed`` keeps its last value.
        writable: The writable node on the newest timeline, or None. ``last_writable`` keeps its last value.
        changes: How often another node has become the writable one.
    """

    config: ExporterConfig
    nodes: dict[str, NodeSamples] = field(default_factory=dict)
    managers: Mapping[str, ManagerSample] = field(default_factory=dict)
    store: StoreSample | None = None
    live: Live | None = None
    writable: str | None = None
    followed: str | None = None
    followed_since_ns: int = 0
    changes: int = 0
    _positions: deque[tuple[int, int]] = field(default_factory=lambda: deque(maxlen=POSITIONS_MAX))
    _timeline: int = 0
    _last_sample: NodeSample | None = None
    _offsets: dict[str, float] = field(default_factory=dict)
    primary: str | None = None
    last_writable: str | None = None

    def __post_init__(self) -> None:
        self.nodes = {target.name: NodeSamples(target) for target in self.config.nodes}

    def writable_nodes(self) -> list[NodeSamples]:
        """Return the primaries on which a commit would succeed."""
        return [node for node in self.primaries() if not node.write_obstacle]

    def writable_count(self) -> int | None:
        """Return the number of writable nodes, or None if the only one may be a node that has yet to answer."""
        if writable := self.writable_nodes():
            return len(writable)
        for node in self.nodes.values():
            if node.sample is None:
                if not node.why:
                    return None
            elif node.is_late and not node.sample.in_recovery and not node.write_obstacle:
                return None
        return 0

    def ready_count(self) -> int | None:
        """Return the number of standbys that could be promoted, or None if only a late one might be."""
        if ready := self.ready_for_failover():
            return len(ready)
        return None if any(self.nodes[name].is_late for name in self.config.candidates) else 0

    def primaries(self) -> list[NodeSamples]:
        """Return the nodes that are not in recovery, sorted by timeline and then WAL position, highest first."""
        primaries = [
            node for node in self.nodes.values() if node.is_up and node.sample and not node.sample.in_recovery
        ]
        return sorted(primaries, key=lambda node: _rank(node.sample), reverse=True)

    def follow(self, at_ns: int) -> None:
        """Record the writable node, the current primary and its WAL position."""
        self.writable = next((node.target.name for node in self.writable_nodes()), None)
        if self.writable is not None:
            self.changes += self.last_writable not in (None, self.writable)
            self.last_writable = self.writable
        there = self.primaries()
        self.primary = there[0].target.name if there else None
        if not there:
            return
        sample = there[0].sample
        assert sample is not None
        for name in _COUNTED if self._last_sample else ():
            fall = (getattr(self._last_sample, name) or 0) - (getattr(sample, name) or 0)
            if fall > 0 or self.primary != self.followed:
                self._offsets[name] = self._offsets.get(name, 0) + fall
        self._last_sample = sample
        if self.primary != self.followed or sample.timeline != self._timeline:
            self.followed, self.followed_since_ns, self._timeline = self.primary, at_ns, sample.timeline
            # Drop the old primary's WAL positions that are ahead of the new primary, because that WAL will
            # never be replayed.
            while self._positions and self._positions[-1][1] > sample.lsn:
                self._positions.pop()
        if not self._positions or sample.lsn > self._positions[-1][1]:
            self._positions.append((at_ns, sample.lsn))

    def primary_total(self, counter: str) -> float | None:
        """Return the primary's value of a counter, adjusted to be continuous across failovers and restarts.

        Without the adjustment, the jump in the value would appear as a spike in the counter's rate.
        """
        value: float | None = getattr(self._last_sample, counter, None)
        return None if value is None else value + self._offsets.get(counter, 0)

    def lag(self, node: str, at_ns: int) -> LagSample | None:
        """Return a standby's lag. It is None for a primary, and until both the node and a primary have been sampled.

        The lag is still reported while there is no primary. While the standby is down, its last known replay position
        is used, so the lag keeps growing.
        """
        state = self.nodes[node]
        if node == self.followed or state.sample is None or not self._positions:
            return None
        if not state.sample.in_recovery:
            return None
        behind = self._positions[-1][1] - state.sample.lsn
        said = self.standby_row(node)
        if said is not None and said.lag_bytes is not None and state.is_up:
            behind = said.lag_bytes
        if behind <= 0:
            return LagSample(0, 0.0)
        since = next((when for when, lsn in self._positions if lsn > state.sample.lsn), at_ns)
        # Two probes are never exactly simultaneous, so an age below one sampling interval does not count as lag.
        age_s = max(0.0, seconds_between(since, at_ns) - self.config.sample_s)
        return LagSample(behind, age_s)

    def standby_row(self, node: str) -> StandbySample | None:
        """Return a standby's row in the current primary's pg_stat_replication, or None."""
        primary = self.nodes[self.primary].sample if self.primary else None
        if primary is None:
            return None
        return primary.standby(node, self.nodes[node].target.address)

    def ready_for_failover(self) -> list[str]:
        """Return the standbys that could be promoted now.

        Such a standby is a failover candidate, is up, and is not ruled out by its cluster manager. If there
        is a primary, the standby must also be streaming.
        """
        ready = []
        for name, state in self.nodes.items():
            if name not in self.config.candidates or name == self.primary or not state.is_up:
                continue
            sample = state.sample
            if sample is None or not sample.in_recovery or not (sample.is_streaming or self.primary is None):
                continue
            manager = self.managers.get(name)
            if manager is not None and not (manager.is_up and manager.can_promote is not False):
                continue
            ready.append(name)
        return ready


def _rank(sample: NodeSample | None) -> tuple[int, int]:
    return (sample.timeline, sample.lsn) if sample else (0, 0)

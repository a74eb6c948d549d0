"""Observes a cluster during a run, and records the state of each node and of the consensus store over time.

In a lab, probes reach the nodes through a path that network faults do not affect. An observation is therefore what a
node reports about itself, whether or not other nodes can reach it. A cluster can supply its own probe (see
``lab/interfaces/probes.py``); otherwise its ``view`` is polled.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping
from functools import partial
from operator import attrgetter
from typing import Final, Protocol, runtime_checkable

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import ClusterError, HarnessError, HostError, OutlastError
from outlast._internal.base.polling import poll_interval_s, until_tick_s
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.base.units import NS_PER_S
from outlast._internal.lab.interfaces.base import (
    Cluster,
    HasConsensus,
    HasLeaderRecord,
)
from outlast._internal.lab.interfaces.hooks import LimitsSampling
from outlast._internal.lab.interfaces.http import keep_alive
from outlast._internal.lab.interfaces.probes import Observable, observation_of
from outlast._internal.lab.interfaces.supervisor import report_progress, sleep_between_probes, supervised_task
from outlast._internal.lab.interfaces.wait import stop_polling
from outlast._internal.results.history.history import NodeObservation

SAMPLE_S: Final = 0.1
CALM_SAMPLE_S: Final = 0.25
"""The interval, in seconds, between probes of a standby or of the consensus store while nothing changes.

A primary is probed at the shorter ``SAMPLE_S``, because a brief change in its synchronous replication state can
explain lost writes.
"""
CALM_AFTER_NS: Final = 3 * NS_PER_S
LOOK_SHARE: Final = 4.0
"""The minimum pause after a probe, as a multiple of the probe's duration. It limits the load from slow probes."""
MEMBERS_EVERY_S: Final = 0.5
OBSERVATIONS_MAX: Final = 1_000_000
_EARLY_SHARE: Final = 0.95
"""The share of ``keep_s`` after which a sample is stored. Probes start on ticks, but their durations vary."""
_STATE: Final = attrgetter(
    *("role", "timeline", "state", "durability", "synced", "commit"),
    *("sync_standbys", "asked_standbys", "has_altered_names", "is_strict", "other_confirmers", "unloaded"),
)
_STORE_TIMEOUT_S: Final = 20.0
_NO_ANSWER: Final = (OSError, ClusterError, HostError)
"""What a probe of the consensus store raises if a fault hits the store, or the host on which the probe runs."""


@runtime_checkable
class DetachesNodes(Protocol):
    """A cluster whose load balancer can stop sending clients to a node, even to one that is streaming."""

    def attached_nodes(self) -> Mapping[str, bool]:
        """Return for each node whether the balancer sends clients to it."""
        ...


class Observer:
    """Collects observations of a cluster in the background.

    Args:
        keep_s: The minimum interval between stored observations of an unchanged state.
    """

    def __init__(self, cluster: Cluster, keep_s: float = 0.5) -> None:
        self._cluster = cluster
        self._keep_ns = int(keep_s * NS_PER_S)
        self._pause_s_min = cluster.sample_s_min if isinstance(cluster, LimitsSampling) else 0.0
        self._changed_ns = 0
        self._longest: dict[str, float] = {}
        self.look_s = 0.0
        """The longest time that a server took to answer a probe."""
        self.observations: list[NodeObservation] = []
        self._last: dict[tuple[str, str], NodeObservation] = {}

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Observe the cluster until the block ends."""
        cluster, nodes = self._cluster, [node.name for node in self._cluster.spec.nodes]
        watches: dict[str, Callable[[], Awaitable[None]]] = {}
        if isinstance(cluster, Observable):
            watches |= {node: partial(self._watch_node, cluster, node) for node in nodes}
        else:
            watches["the nodes"] = partial(self._watch_view, nodes)
        if isinstance(cluster, HasLeaderRecord):
            watches["the leader key"] = partial(self._watch_store, cluster)
        if isinstance(cluster, HasConsensus) and len(cluster.spec.dcs) > 1:
            watches["the DCS"] = partial(self._watch_members, cluster)
        if isinstance(cluster, DetachesNodes):
            watches["the load balancer"] = partial(self._watch_balancer, cluster)
        tasks = [
            supervised_task(f"observer of {subject}", _poll(watch), reports_progress=True)
            for subject, watch in watches.items()
        ]
        try:
            yield
        finally:
            await stop_polling(*tasks)

    def look_closely(self) -> None:
        """Store every sample from now on, so that the time at which a node rejoins is precise to one sample."""
        self._keep_ns = 0

    def answering(self) -> int:
        """Return how many nodes reported a role in their latest stored observation."""
        return sum(1 for seen in self.latest() if seen.role)

    def latest(self) -> list[NodeObservation]:
        """Return the latest stored observation of each node."""
        return [seen for (source, _), seen in self._last.items() if source == "node"]

    def note(self, seen: NodeObservation) -> None:
        """Store an observation if it shows a change, or if ``keep_s`` has passed since the last one that was stored.

        An observation is compared with the last stored one that has the same ``source`` and ``node``.
        """
        report_progress()
        key = (seen.source, seen.node)
        last = self._last.get(key)
        changed = last is None or _STATE(last) != _STATE(seen)
        if changed:
            self._changed_ns = seen.at_ns
        if changed or (last is not None and seen.at_ns - last.at_ns >= self._keep_ns * _EARLY_SHARE):
            if len(self.observations) < OBSERVATIONS_MAX:
                self.observations.append(seen)
            self._last[key] = seen

    def note_lag(
        self, standby: str, state: str, lag_s: float, lag_bytes: int | None, durability: str = ""
    ) -> None:
        """Record a standby's replication lag.

        Not every sample is stored. A stored sample carries the highest ``lag_s`` since the previous stored sample,
        so that no peak is lost.
        """
        lag_s = max(lag_s, self._longest.get(standby, 0.0))
        kept = len(self.observations)
        self.note(
            NodeObservation(
                now_ns(), standby, "replication", "", 0, 0, state, durability, round(lag_s, 6), lag_bytes
            )
        )
        self._longest[standby] = 0.0 if len(self.observations) > kept else lag_s

    def note_latency(self, probe_s: float) -> None:
        """Record how long a server took to answer a probe."""
        self.look_s = max(self.look_s, probe_s)

    async def pause(self, *, may_slow_down: bool = False) -> None:
        """Sleep until a node's next sample.

        Args:
            may_slow_down: Allows the longer interval ``CALM_SAMPLE_S``. The normal interval still applies if an
                observation has changed recently, or if ``keep_s`` is shorter than ``CALM_SAMPLE_S``.
        """
        pause_s = self._calm_pause_s() if may_slow_down else poll_interval_s(SAMPLE_S)
        await sleep_between_probes(max(until_tick_s(pause_s), self._pause_s_min))

    def _calm_pause_s(self) -> float:
        is_calm = self._keep_ns >= CALM_SAMPLE_S * NS_PER_S and now_ns() - self._changed_ns > CALM_AFTER_NS
        return poll_interval_s(CALM_SAMPLE_S if is_calm else SAMPLE_S)

    async def _watch_node(self, cluster: Observable, node: str) -> None:
        """Record a node's state for as long as the node belongs to the cluster."""
        lab = self._cluster.lab
        had_port = node in lab.published
        try:
            await cluster.observe(node, self)
        except OutlastError, KeyError:
            is_being_removed = had_port and node not in lab.published
            if not is_being_removed:
                raise
        else:
            raise HarnessError(f"the probe of {node} returned before it was cancelled")

    async def _watch_view(self, nodes: Collection[str]) -> None:
        """Record each node's state by polling ``cluster.view()``, for a cluster without an ``observe`` method."""
        while True:
            start = now_ns()
            for view in (await self._cluster.view()).nodes:
                if view.name in nodes:
                    self.note(observation_of(view, "", synced=self._cluster.spec.fsync))
            await sleep_between_probes(max(SAMPLE_S, LOOK_SHARE * seconds_between(start, now_ns())))

    async def _watch_store(self, store: HasLeaderRecord) -> None:
        """Record which node holds the leader key: role ``primary`` for the holder, and "" for a node that lost it.

        A slow probe is repeated less often, so that probing does not overload the machine.
        """
        last = ""
        while True:
            start = now_ns()
            try:
                async with asyncio.timeout(scaled(_STORE_TIMEOUT_S)):
                    holder = await store.leader_record() or ""
            except _NO_ANSWER:
                self.note(NodeObservation(now_ns(), "", "dcs", "", 0, 0, "unreachable"))
            else:
                if last and holder != last:
                    self.note(NodeObservation(now_ns(), last, "dcs", "", 0, 0, "lost"))
                if holder:
                    self.note(NodeObservation(now_ns(), holder, "dcs", "primary", 0, 0, "held"))
                last = holder
            # A held key changes without warning, so a change elsewhere is no reason to probe it more often.
            pause_s = poll_interval_s(CALM_SAMPLE_S) if last else self._calm_pause_s()
            await sleep_between_probes(
                max(until_tick_s(pause_s), LOOK_SHARE * seconds_between(start, now_ns()))
            )

    async def _watch_balancer(self, cluster: DetachesNodes) -> None:
        """Record each time that the load balancer stops (``detached``) or resumes (``attached``) using a node."""
        last: dict[str, bool] = {}
        while True:
            for node, attached in cluster.attached_nodes().items():
                if attached != last.get(node, True):
                    state = "attached" if attached else "detached"
                    self.note(NodeObservation(now_ns(), node, "balancer", "", 0, 0, state))
                last[node] = attached
            await sleep_between_probes(SAMPLE_S)

    async def _watch_members(self, store: HasConsensus) -> None:
        """Poll the consensus store for its own leader, and record each change, including the loss of the leader."""
        while True:
            start = now_ns()
            with contextlib.suppress(*_NO_ANSWER):
                async with asyncio.timeout(scaled(_STORE_TIMEOUT_S)):
                    self._note_leader(await store.dcs_leader() or "")
            await sleep_between_probes(
                max(poll_interval_s(MEMBERS_EVERY_S), LOOK_SHARE * seconds_between(start, now_ns()))
            )

    def _note_leader(self, leader: str) -> None:
        """Record the leader of the consensus store if it has changed."""
        before = self._last.get(("consensus", ""))
        if before is None or before.node != leader:
            seen = NodeObservation(now_ns(), leader, "consensus", "leader" if leader else "", 0, 0)
            self.observations.append(seen)
            self._last["consensus", ""] = seen


async def _poll(watch: Callable[[], Awaitable[None]]) -> None:
    with keep_alive():
        await watch()

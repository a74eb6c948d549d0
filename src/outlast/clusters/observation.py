"""Watches a cluster during a run: what each node and the consensus store show, over time.

Probes take Outlast's own way into the lab, which no network fault cuts. An observation is therefore what a node
reports about itself, whether or not others can reach it. Each cluster supplies its probe (``systems/probes.py``).
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping
from functools import partial
from typing import TYPE_CHECKING, Final, Protocol, runtime_checkable

from outlast.clock import now_ns, seconds_between
from outlast.history.history import NodeObservation
from outlast.moved import moved_names
from outlast.systems.base import (
    Cluster,
    HasConsensus,
    HasLeaderRecord,
)
from outlast.systems.http import keep_alive
from outlast.systems.probes import Observable, observation_of
from outlast.systems.wait import stop_polling
from outlast.units import NS_PER_S

SAMPLE_S: Final = 0.1
CALM_SAMPLE_S: Final = 0.25
"""Between two queries of a standby or the DCS while nothing changes. A primary is always sampled at the full rate:
what its commits wait for explains lost writes."""
CALM_AFTER_NS: Final = 3 * NS_PER_S
LOOK_SHARE: Final = 4.0
"""A pause is at least this many times as long as the probe before it."""
MEMBERS_EVERY_S: Final = 0.5
OBSERVATIONS_MAX: Final = 1_000_000


@runtime_checkable
class DetachesNodes(Protocol):
    """Has a balancer that may stop sending clients to a node, even one that streams."""

    def attached_nodes(self) -> Mapping[str, bool]:
        """Return for each node whether the balancer sends clients to it."""
        ...


class Observer:
    """Collects observations while it runs. keep_s: how often a state that does not change is kept."""

    def __init__(self, cluster: Cluster, keep_s: float = 0.5) -> None:
        self._cluster = cluster
        self._keep_ns = int(keep_s * NS_PER_S)
        self._changed_ns = 0
        self._longest: dict[str, float] = {}
        self.look_s = 0.0
        """The longest time that a server took to answer a probe."""
        self.observations: list[NodeObservation] = []
        self._last: dict[tuple[str, str], NodeObservation] = {}

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Observe for the length of a with block."""
        cluster, nodes = self._cluster, [node.name for node in self._cluster.spec.nodes]
        watches: list[Callable[[], Awaitable[None]]] = []
        if isinstance(cluster, Observable):
            watches += [partial(cluster.observe, node, self) for node in nodes]
        else:
            watches.append(partial(self._watch_view, nodes))
        if isinstance(cluster, HasLeaderRecord):
            watches.append(partial(self._watch_store, cluster))
        if isinstance(cluster, HasConsensus) and len(cluster.spec.dcs) > 1:
            watches.append(partial(self._watch_members, cluster))
        if isinstance(cluster, DetachesNodes):
            watches.append(partial(self._watch_balancer, cluster))
        tasks = [asyncio.create_task(_poll(watch)) for watch in watches]
        try:
            yield
        finally:
            await stop_polling(*tasks)

    def look_closely(self) -> None:
        """Keep every sample from now on: the time at which a node rejoins must be exact."""
        self._keep_ns = 0

    def answering(self) -> int:
        """Return how many nodes answered when they were last asked."""
        return sum(1 for seen in self.latest() if seen.role)

    def latest(self) -> list[NodeObservation]:
        """Return the last observation that was kept of each node."""
        return [seen for (source, _), seen in self._last.items() if source == "node"]

    def note(self, seen: NodeObservation) -> None:
        """Keep an observation if it shows a change, or if the last of its kind is old enough."""
        key = (seen.source, seen.node)
        last = self._last.get(key)
        changed = last is None or (last.role, last.timeline, last.state, last.durability) != (
            seen.role,
            seen.timeline,
            seen.state,
            seen.durability,
        )
        if changed:
            self._changed_ns = seen.at_ns
        if changed or (last is not None and seen.at_ns - last.at_ns >= self._keep_ns):
            if len(self.observations) < OBSERVATIONS_MAX:
                self.observations.append(seen)
            self._last[key] = seen

    def note_lag(self, standby: str, state: str, lag_s: float, lag_bytes: int | None) -> None:
        """Note how far behind a standby is. The longest lag of the samples that are dropped goes into the next."""
        lag_s = max(lag_s, self._longest.get(standby, 0.0))
        kept = len(self.observations)
        self.note(
            NodeObservation(now_ns(), standby, "replication", "", 0, 0, state, "", round(lag_s, 6), lag_bytes)
        )
        self._longest[standby] = 0.0 if len(self.observations) > kept else lag_s

    def note_latency(self, probe_s: float) -> None:
        """Note how long a server took to answer."""
        self.look_s = max(self.look_s, probe_s)

    async def pause(self, *, may_slow_down: bool = False) -> None:
        """Wait until a node's next sample: briefly after any change, and while every sample is kept."""
        await asyncio.sleep(self._calm_pause_s() if may_slow_down else SAMPLE_S)

    def _calm_pause_s(self) -> float:
        is_calm = self._keep_ns >= CALM_SAMPLE_S * NS_PER_S and now_ns() - self._changed_ns > CALM_AFTER_NS
        return CALM_SAMPLE_S if is_calm else SAMPLE_S

    async def _watch_view(self, nodes: Collection[str]) -> None:
        """Note what the view shows of each node, for a cluster that has no probe of its own."""
        while True:
            start = now_ns()
            for view in (await self._cluster.view()).nodes:
                if view.name in nodes:
                    self.note(observation_of(view, "", synced=self._cluster.spec.fsync))
            await asyncio.sleep(max(SAMPLE_S, LOOK_SHARE * seconds_between(start, now_ns())))

    async def _watch_store(self, store: HasLeaderRecord) -> None:
        """Note who is to lead: role ``primary`` for that node, "" for one that is to lead no longer.

        A slow probe is made less often, so that probing never loads the machine.
        """
        last = ""
        while True:
            start = now_ns()
            try:
                holder = await store.leader_record() or ""
            except (OSError, TimeoutError):
                self.note(NodeObservation(now_ns(), "", "dcs", "", 0, 0, "unreachable"))
            else:
                if last and holder != last:
                    self.note(NodeObservation(now_ns(), last, "dcs", "", 0, 0, "lost"))
                if holder:
                    self.note(NodeObservation(now_ns(), holder, "dcs", "primary", 0, 0, "held"))
                last = holder
            await asyncio.sleep(max(self._calm_pause_s(), LOOK_SHARE * seconds_between(start, now_ns())))

    async def _watch_balancer(self, cluster: DetachesNodes) -> None:
        """Note each change of a node between the states ``attached`` and ``detached``."""
        last: dict[str, bool] = {}
        while True:
            for node, attached in cluster.attached_nodes().items():
                if attached != last.get(node, True):
                    state = "attached" if attached else "detached"
                    self.note(NodeObservation(now_ns(), node, "balancer", "", 0, 0, state))
                last[node] = attached
            await asyncio.sleep(SAMPLE_S)

    async def _watch_members(self, store: HasConsensus) -> None:
        """Note which member leads the consensus store, role ``leader``; "" while none does."""
        while True:
            start = now_ns()
            with contextlib.suppress(OSError, TimeoutError):
                self._note_leader(await store.dcs_leader() or "")
            await asyncio.sleep(max(MEMBERS_EVERY_S, LOOK_SHARE * seconds_between(start, now_ns())))

    def _note_leader(self, leader: str) -> None:
        """Keep a leader of the store when it is another than before."""
        before = self._last.get(("consensus", ""))
        if before is None or before.node != leader:
            seen = NodeObservation(now_ns(), leader, "consensus", "leader" if leader else "", 0, 0)
            self.observations.append(seen)
            self._last["consensus", ""] = seen


async def _poll(watch: Callable[[], Awaitable[None]]) -> None:
    with keep_alive():
        await watch()


if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__)

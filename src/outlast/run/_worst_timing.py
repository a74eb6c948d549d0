"""Waits for the moment of a step: a healthy cluster, or the end of a round of the manager's loop."""

from __future__ import annotations

import asyncio
import contextlib
import random
from collections.abc import Callable
from typing import Final, Protocol, cast

from outlast.errors import ClusterError
from outlast.faults.targets import resolve
from outlast.pace import unscaled
from outlast.systems.base import Cluster
from outlast.systems.registry import system
from outlast.systems.wait import wait_for

ROUND_S: Final = 0.3
"""From the manager's probe of its server until it has renewed its key."""
HEALTH_POLL_S: Final = 1.0


class _WatchesQueries(Protocol):
    async def _next_change(self, node: str, query: str, timeout_s: float) -> bool: ...


async def healthy_again(cluster: Cluster) -> None:
    """Wait for at most one failover time. After that, the next step meets the cluster as it is."""

    async def unhealthy() -> str:
        await asyncio.sleep(HEALTH_POLL_S)
        view = await cluster.view()
        is_protected = cluster.spec.sync == "off" or any(
            node.sync in ("sync", "quorum") for node in view.nodes
        )
        return view.missing or "no standby is synchronous" * (not is_protected)

    with contextlib.suppress(ClusterError):
        await wait_for(unhealthy, unscaled(cluster.model.outage_s), "a healthy cluster")


async def worst_moment(
    cluster: Cluster, on: str, rng: random.Random, say: Callable[[str], None], *, is_first: bool
) -> None:
    """Wait until a fault takes longest to detect. After an earlier step, the manager gets one more round."""
    timeout_s, query = cluster.model.outage_s, system(cluster.spec.system)._loop_query(cluster.spec)
    with contextlib.suppress(ClusterError):  # there is no such target, which the injection reports
        nodes = {node.name for node in cluster.spec.nodes}
        targets = [name for name in await resolve(on, cluster, rng) if name in nodes]
        node = (targets or await resolve("primary", cluster, rng))[0]
        for _ in range(1 if is_first else 2):
            if not await cast("_WatchesQueries", cluster)._next_change(node, query, timeout_s):
                say(f"the manager's loop is not visible on {node}, so the downtime may not be the longest")
                return
            await asyncio.sleep(ROUND_S)

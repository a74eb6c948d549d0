"""Times a fault so that the manager takes longest to detect it."""

from __future__ import annotations

import asyncio
import contextlib
import random
from collections.abc import Callable
from typing import Final, cast

from outlast._internal.base.errors import ClusterError
from outlast._internal.drill.faults.targets import resolve
from outlast._internal.drill.run.plan import PlannedInjection
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.hooks import ExpectsResets, WatchesQueries
from outlast._internal.lab.interfaces.registry import system

_ROUND_S: Final = 0.3
"""The time allowed between the cluster manager's query to PostgreSQL and the renewal of the leader key."""


async def wait_for_worst_moment(
    cluster: Cluster,
    step: PlannedInjection,
    rng: random.Random,
    say: Callable[[str], None],
    *,
    is_first: bool,
) -> None:
    """Wait for the point in the manager's loop at which a fault takes longest to detect.

    Unless this is the first step, the wait includes one extra iteration of the manager's loop.
    """
    timeout_s, query = cluster.model.outage_s, system(cluster.spec.system).manager_loop_query(cluster.spec)
    with contextlib.suppress(ClusterError):  # the target does not exist; the injection reports that
        nodes = {node.name for node in cluster.spec.nodes}
        targets = [name for name in await resolve(step.on, cluster, rng) if name in nodes]
        node = (targets or await resolve("primary", cluster, rng))[0]
        if cluster.spec.watchdog and step.params.get("process") == "manager":
            await _expect_reset(cluster, node, say)
        for _ in range(1 if is_first else 2):
            if not await cast(WatchesQueries, cluster).wait_for_change(node, query, timeout_s):
                say(f"the manager's loop is not visible on {node}, so the downtime may not be the longest")
                return
            await asyncio.sleep(_ROUND_S)


async def _expect_reset(cluster: Cluster, node: str, say: Callable[[str], None]) -> None:
    """Prepare a node for a reset by its watchdog, so that the reset causes the longest possible downtime."""
    is_arranged = False
    with contextlib.suppress(ClusterError):  # raised if no DCS member answers an anonymous query
        is_arranged = not isinstance(cluster, ExpectsResets) or await cluster.expect_reset(node)
    if not is_arranged:
        say(f"the leader of the DCS cannot be moved to {node}, so the downtime may not be the longest")

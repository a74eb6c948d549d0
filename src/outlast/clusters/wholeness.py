"""Whether a cluster is healthy, by what each server holds and not only by what its manager reports.

A primary lists a dead standby until a timeout, and a manager repeats what it heard last. So a cluster is healthy when
its view is ready and it confirms that replication works (``ConfirmsHealth``), at two probes in a row.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from outlast.clock import now_ns, seconds_between
from outlast.moved import moved_names
from outlast.systems.base import Cluster, ClusterView
from outlast.systems.probes import ConfirmsHealth, leadership_trouble
from outlast.systems.wait import wait_for

LOOKS: Final = 2
_RETRY_SHARE: Final = 0.1
_RETRY_MAX_S: Final = 1.5
"""Each check logs in to every server, so a long wait checks less often."""
APART_S: Final = 0.3
RETRY_S: Final = 0.15
"""Added to the pause after a probe that found the cluster unhealthy. Each probe logs in to every server."""


async def wait_until_whole(cluster: Cluster, timeout_s: float, without: Collection[str] = ()) -> float:
    """Wait until the cluster is healthy; returns the seconds it took. Raises ClusterError at the time-out.

    without: members that need not be back, because a fault on them is never healed.
    """
    held, began_ns = 0, now_ns()

    async def unmet() -> str:
        nonlocal held
        view = await cluster.view()
        if without and view.missing:
            view = remaining(view, without)
        missing = view.missing
        if not missing and isinstance(cluster, ConfirmsHealth):
            missing = await cluster.replication_trouble(view, without)
        held = 0 if missing else held + 1
        if not missing and held < LOOKS:
            await asyncio.sleep(APART_S)
            return "the cluster passed one health check, and a second one is pending"
        if missing:
            await asyncio.sleep(
                min(RETRY_S + _RETRY_SHARE * seconds_between(began_ns, now_ns()), _RETRY_MAX_S)
            )
        return missing

    return await wait_for(unmet, timeout_s, f"cluster {cluster.spec.name} to become healthy")


def remaining(view: ClusterView, without: Collection[str]) -> ClusterView:
    """Return a view of the members other than those in without, ready if they are healthy and have one primary.

    A primary that is among those in without stays in the view: the others must then follow it.
    """
    nodes = tuple(node for node in view.nodes if node.name not in without or node.name == view.primary)
    troubles = [leadership_trouble(nodes, view.primary)]
    for node in nodes:
        if node.name in without or node.state == "maintenance":
            continue
        if not node.healthy:
            troubles.append(f"{node.name} is unhealthy (reported state: {node.state})")
        elif node.assigned_state == "down":
            troubles.append(f"the load balancer has marked {node.name} as down")
    missing = next(filter(None, troubles), "")
    return replace(view, ready=not missing, nodes=nodes, missing=missing)


if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__)

"""Fast-forward: skips the time that a cluster manager takes to detect a host that is verifiably powered off.

Drills, ``outlast inject`` and the API all use this module. ``results/checkers/fast_forward.py`` explains the effect
on a verdict.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.config.target_lists import split_targets
from outlast._internal.base.config.zones import ZONE
from outlast._internal.base.errors import ClusterError
from outlast._internal.base.timeout_scaling import scaled_deadline_ns
from outlast._internal.drill.faults.base import Fault
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.detection import SkipsDetection
from outlast._internal.lab.interfaces.registry import is_external, system
from outlast._internal.results.history.fast_forward import DetectionSkip

STORE_TIMEOUT_S: Final = 5.0
"""How long to keep trying to revoke the powered-off node's lease in the DCS (such as etcd), in seconds.

This allows the DCS to elect a new leader, in case its old leader lost power together with the node.
"""
RETRY_S: Final = 0.1
_NODE_TARGETS: Final = ("primary", "one-standby", "sync-standby", "minority", "majority", "all")


def unsupported_reason(spec: ClusterSpec) -> str | None:
    """Return the reason why this kind of cluster does not support fast-forward, or None if it does."""
    if is_external(spec):
        return "fast-forward is not supported on an attached cluster: Outlast cannot verify that a host is powered off"
    if not issubclass(system(spec.system).cluster_type, SkipsDetection):
        return f"fast-forward is not supported by {spec.system}: it has no lease that Outlast can revoke"
    return None


def unavailable_reason(spec: ClusterSpec, faults: Iterable[tuple[Fault, str]]) -> str | None:
    """Return the reason why none of these (fault, target) pairs can be fast-forwarded, or None if one can."""
    if reason := unsupported_reason(spec):
        return reason
    if any(kind.keeps_power_off and _has_node(on, spec) for kind, on in faults):
        return None
    return (
        "fast-forward requires a fault that keeps a database node powered off, such as host_power_off, because a "
        "running node needs the full timeout to step down"
    )


def _has_node(on: str, spec: ClusterSpec) -> bool:
    nodes = {node.name for node in spec.nodes}
    zones = {f"{ZONE}{name}" for name, members in spec.zones.items() if not nodes.isdisjoint(members)}
    return not {*_NODE_TARGETS, *nodes, *zones}.isdisjoint(split_targets(on))


async def skip_detection(cluster: Cluster, kind: Fault, targets: Iterable[str]) -> list[DetectionSkip]:
    """Make the cluster manager treat the powered-off nodes as timed out now, and return the outcome for each.

    Call this only after the fault's effect has been verified. It does nothing for a fault that leaves its hosts
    running, or for hosts that are not database nodes.
    """
    if not kind.keeps_power_off or not isinstance(cluster, SkipsDetection):
        return []
    nodes = {node.name for node in cluster.spec.nodes}
    return await asyncio.gather(*(_skip(cluster, target) for target in targets if target in nodes))


async def _skip(cluster: SkipsDetection, node: str) -> DetectionSkip:
    deadline = scaled_deadline_ns(STORE_TIMEOUT_S)
    while True:
        try:
            return DetectionSkip(node, True, await cluster.skip_detection(node))
        except ClusterError as error:
            return DetectionSkip(node, False, error.message)
        except OSError as error:
            if now_ns() > deadline:
                return DetectionSkip(node, False, str(error))
        await asyncio.sleep(RETRY_S)

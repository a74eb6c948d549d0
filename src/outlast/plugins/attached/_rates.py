"""Divides ``limits.rate`` among a workload, its pinned clients and the connection probe."""

from __future__ import annotations

from dataclasses import replace

from outlast.config import WorkloadSpec
from outlast.plugins.attached.spec import AttachedSpec
from outlast.plugins.postgres.clients.sql_load import pinned_rate_per_s
from outlast.systems.base import Cluster
from outlast.workloads import WORKLOADS


def probe_rate_per_s(attached: AttachedSpec) -> float:
    """Return how often the connection probe may commit: once a second, but at most at half of limits.rate."""
    return 1.0 if attached.limits.rate_per_s is None else min(1.0, attached.limits.rate_per_s / 2)


def rate_beside_pinned(spec: WorkloadSpec, cluster: Cluster, limit: float) -> float:
    """Return the highest rate at which a workload and its pinned clients together stay within ``limit``."""
    nodes, follow = len(cluster.spec.nodes), spec.clients.follow
    each = pinned_rate_per_s(WORKLOADS[spec.name], cluster, replace(spec, rate_per_s=limit)) or 0.0
    return max(limit - nodes * each, limit * follow / (follow + nodes)) if follow else limit / nodes

"""Divides an attached cluster's ``limits.rate`` among the clients that Outlast runs.

These are the workload's main clients, the clients that each stay connected to one node ("pinned" clients), and a
client that tests whether new connections can commit (the connection probe).
"""

from __future__ import annotations

from dataclasses import replace

from outlast.config import WorkloadSpec
from outlast.plugins.attached.spec import AttachedSpec
from outlast.plugins.postgres.clients.sql_load import pinned_rate_per_s
from outlast.systems.base import Cluster
from outlast.workloads import WORKLOADS


def probe_rate_per_s(attached: AttachedSpec) -> float:
    """Return the commits per second for the client that tests new connections: 1, but at most half of limits.rate."""
    return 1.0 if attached.limits.rate_per_s is None else min(1.0, attached.limits.rate_per_s / 2)


def rate_beside_pinned(spec: WorkloadSpec, cluster: Cluster, limit: float) -> float:
    """Return the highest rate for a workload at which the total load stays within ``limit``.

    The total includes the pinned clients, which each stay connected to one node and run in addition to the
    workload's rate.
    """
    nodes, follow = len(cluster.spec.nodes), spec.clients.follow
    each = pinned_rate_per_s(WORKLOADS[spec.name], cluster, replace(spec, rate_per_s=limit)) or 0.0
    return max(limit - nodes * each, limit * follow / (follow + nodes)) if follow else limit / nodes

"""Who moves the primary of a cluster in Kubernetes."""

from __future__ import annotations

from outlast.plugins.attached.managers import PrimaryManager
from outlast.plugins.kubernetes.cluster import KubernetesCluster


def primary_manager(cluster: KubernetesCluster) -> PrimaryManager | None:
    """Return the client of the cluster's manager, whose APIs are reached through the relay; None if it has none."""
    reached = cluster.reached()
    return reached.attachment and reached.attachment.manager(reached.access)

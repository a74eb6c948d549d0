"""Faults on clusters that are not ours: only those that were allowed by name and are undone without the tool."""

from __future__ import annotations

from outlast.faults.base import Fault
from outlast.systems.base import Cluster


def adapted(kind: Fault, cluster: Cluster) -> Fault:
    """Return a fault as it is injected into this cluster: unchanged in a lab of ours, guarded anywhere else."""
    if not hasattr(cluster, "attached"):  # an AttachedCluster, which labs of ours need not import
        return kind
    from outlast.plugins.attached.faults.guard import GuardedFault

    return kind if isinstance(kind, GuardedFault) else GuardedFault(kind, cluster)

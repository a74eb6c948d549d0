"""The base class of the faults that act on processes by name."""

from __future__ import annotations

from outlast._internal.drill.faults.base import Fault
from outlast._internal.lab.interfaces.base import Cluster, Killable


class OnProcesses(Fault):
    """A fault that selects its processes by name."""

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Return None if the cluster can identify its processes by name, or else why the fault is unavailable."""
        if isinstance(cluster, Killable):
            return None
        return f"{cluster.spec.system} does not support process faults"

"""A running streaming replication cluster that has no cluster manager."""

from __future__ import annotations

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.lab.interfaces.base import Progress
from outlast._internal.lab.interfaces.credentials import Credentials
from outlast._internal.systems.streaming import failover, settings
from outlast._internal.systems.streaming.operator import Operator
from outlast._internal.systems.streaming.replication import ReplicationCluster


class StreamingCluster(ReplicationCluster):
    """A cluster without automatic failover.

    Its primary changes only when the user requests that, or when a drill simulates a human operator who fails over.
    """

    def __init__(self, lab: Lab, spec: ClusterSpec, credentials: Credentials) -> None:
        super().__init__(lab, spec, credentials, lab.folder)
        self.model = settings.outage_model(spec)

    async def switchover(self, target: str | None) -> str:
        """Shut the primary down cleanly, promote ``target`` once it has all WAL, and return the new primary."""
        return await failover.switchover(self, target)

    async def failover(self, target: str | None) -> str:
        """Fence the primary, promote ``target`` (by default the best standby), and return the new primary."""
        return await failover.failover(self, target, comes_back=True)

    async def operate(self, say: Progress) -> None:
        """Simulate a human operator, who probes the cluster and fails over if the primary is lost, until cancelled."""
        await Operator(self, say).watch()

"""The ``System`` plugin for attached clusters. Outlast cannot deploy them, so the list of systems omits this one."""

from __future__ import annotations

import json
from collections.abc import Mapping

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.lab.interfaces.base import Progress
from outlast._internal.lab.interfaces.registry import system, unknown_system
from outlast._internal.lab.interfaces.system import System
from outlast._internal.places.attached.containers import RECORD
from outlast._internal.places.attached.guarded import AttachedCluster, attached_cluster
from outlast._internal.places.attached.spec import ATTACHED, attached


class AttachedSystem(System[AttachedCluster]):
    """The system of attached clusters, which cannot be deployed: every deployment step raises an error."""

    name = ATTACHED
    cluster_type = AttachedCluster
    workload = "append"
    fails_over_slowly = True

    async def reported_versions(self, cluster: AttachedCluster) -> Mapping[str, str]:
        """Return the servers' version, and those of the hosts' other programs if they are known."""
        from outlast._internal.postgres.builds.running_version import running_version

        return {**cluster.host_versions, **await running_version(cluster)}

    def attach(self, lab: Lab, spec: ClusterSpec) -> AttachedCluster:
        """Return the attached cluster whose details are stored in the lab's directory."""
        if (lab.folder / RECORD).exists():
            # imported lazily: it loads the faults and Docker's client
            from outlast._internal.places.attached.containers.cluster import ScratchCluster

            return ScratchCluster(lab, spec, attached(lab))
        return attached_cluster(lab, spec, attached(lab))

    def illegal(self, spec: ClusterSpec) -> str | None:
        raise unknown_system(self.name)

    def may_be_synchronous(self, spec: ClusterSpec) -> bool:
        """Return True: the user's cluster may be synchronous even if ``spec`` says that it is not."""
        return True

    def manager_loop_query(self, spec: ClusterSpec) -> str:
        lab = lookup.open_lab(spec.name, lookup.LOOK)
        if (lab.folder / RECORD).exists():
            return system(json.loads((lab.folder / RECORD).read_text())["manager"]).manager_loop_query(spec)
        cluster = attached(lab)
        return system(cluster.manager).manager_loop_query(spec) if cluster.attachment else ""

    def target_hosts(self, spec: ClusterSpec, target: str) -> tuple[str, ...]:
        """Return every host for the target ``entry-host``, because any of them may hold the clients' address."""
        return tuple(member.name for member in spec.members()) if target == "entry-host" else ()

    def ports(self, spec: ClusterSpec) -> Mapping[str, int]:
        raise unknown_system(self.name)

    async def deploy(self, lab: Lab, spec: ClusterSpec, progress: Progress) -> AttachedCluster:
        raise unknown_system(self.name)

"""An attached cluster whose nodes are pods."""

from __future__ import annotations

from pkgutil import resolve_name
from typing import TYPE_CHECKING

from outlast.config.cluster import ClusterSpec
from outlast.hosts.base import Lab
from outlast.plugins.attached.guarded import AttachedCluster, ManagedCluster
from outlast.plugins.kubernetes.fault_table import FAULTS
from outlast.plugins.kubernetes.kubectl import Kubectl
from outlast.plugins.kubernetes.pod import Pod
from outlast.plugins.kubernetes.spec import KubernetesSpec

if TYPE_CHECKING:
    from collections.abc import Collection

    from outlast.faults.base import Fault
    from outlast.plugins.attached.managers import PrimaryManager


class KubernetesCluster(AttachedCluster):
    """Reaches its pods through the relay, and injects the faults of ``fault_table``."""

    attached: KubernetesSpec

    def __init__(
        self, lab: Lab, spec: ClusterSpec, attached: KubernetesSpec, *manager: PrimaryManager
    ) -> None:
        self.section = attached.kubernetes
        self.kubectl = Kubectl(self.section.context, self.section.namespace)
        super().__init__(lab, spec, attached, *manager)

    async def pods(self) -> dict[str, Pod]:
        """Return the pods that exist now, by the names of their nodes. Cheap enough to poll."""
        found = await self.kubectl.items("pods", self.section.selector)
        pods = {pod.name: pod for pod in (Pod.of(one, self.section.role_label) for one in found)}
        return {node.name: pods[node.host] for node in self.attached.nodes if node.host in pods}

    async def move_relay_from(self, machines: Collection[str]) -> None:
        """Make sure that the relay runs on none of these Kubernetes nodes. Call it when a fault is prepared."""

    def own_fault(self, kind: Fault) -> Fault | None:
        """Return what injects a fault into pods."""
        return resolve_name(FAULTS[kind.name])(kind, self) if kind.name in FAULTS else None


class ManagedKubernetesCluster(KubernetesCluster, ManagedCluster):
    """One whose primary Outlast can have moved."""

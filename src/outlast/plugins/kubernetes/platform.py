"""Kubernetes as a platform of attached clusters."""

from __future__ import annotations

from typing import TYPE_CHECKING

from outlast.plugins.attached.platforms import Platform, PlatformRequest
from outlast.plugins.kubernetes.spec import KubernetesSpec

if TYPE_CHECKING:
    from outlast.config.cluster import ClusterSpec
    from outlast.hosts.base import Lab
    from outlast.plugins.attached.guarded import AttachedCluster


class KubernetesPlatform(Platform):
    """Takes the attach files that have a ``kubernetes`` section."""

    name = "kubernetes"
    scheme = "k8s://"
    spec_type = KubernetesSpec

    async def discover(self, request: PlatformRequest) -> KubernetesSpec:
        """Return the cluster of ``k8s://NAMESPACE/CLUSTER``."""
        from outlast.plugins.kubernetes.discovery.cluster_file import locate  # here: only attach needs it

        return await locate(request)

    def cluster(self, lab: Lab, spec: ClusterSpec, attached: KubernetesSpec) -> AttachedCluster:
        """Return the cluster. Kubernetes is not contacted until the cluster is used."""
        # here: reading a cluster's file needs no driver
        from outlast.plugins.kubernetes.cluster import KubernetesCluster, ManagedKubernetesCluster
        from outlast.plugins.kubernetes.switchover import primary_manager

        cluster = KubernetesCluster(lab, spec, attached)
        manager = primary_manager(cluster)
        return cluster if manager is None else ManagedKubernetesCluster(lab, spec, attached, manager)

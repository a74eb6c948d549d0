"""Lets Outlast discover, and attach to, a cluster that runs in Kubernetes."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from outlast._internal.base.errors import UnavailableError
from outlast._internal.places.attached.platforms import Platform, PlatformRequest
from outlast._internal.places.kubernetes.spec import KubernetesSpec

if TYPE_CHECKING:
    from outlast._internal.base.config.cluster import ClusterSpec
    from outlast._internal.lab.hosts.base import Lab
    from outlast._internal.places.attached.guarded import AttachedCluster


class KubernetesPlatform(Platform):
    """Handles the cluster files that have a ``kubernetes`` section."""

    name = "kubernetes"
    scheme = "k8s://"
    spec_type = KubernetesSpec

    async def discover(self, request: PlatformRequest) -> KubernetesSpec:
        """Discover the cluster that a ``k8s://NAMESPACE/CLUSTER`` URL names."""
        from outlast._internal.places.kubernetes.discovery.cluster_file import (
            locate,  # lazy: only attach needs it
        )

        _require_linux()
        return await locate(request)

    def cluster(self, lab: Lab, spec: ClusterSpec, attached: KubernetesSpec) -> AttachedCluster:
        """Return the cluster. Kubernetes is not contacted until the cluster is used."""
        # Imported lazily, because reading a cluster file must not load the database driver.
        from outlast._internal.places.kubernetes.cluster import KubernetesCluster, ManagedKubernetesCluster
        from outlast._internal.places.kubernetes.switchover import primary_manager

        _require_linux()
        cluster = KubernetesCluster(lab, spec, attached)
        manager = primary_manager(cluster)
        return cluster if manager is None else ManagedKubernetesCluster(lab, spec, attached, manager)


def _require_linux() -> None:
    """Raise UnavailableError on systems other than Linux.

    Linux is required because Outlast keeps passwords and keys in in-memory files, which other processes open
    through /proc.
    """
    if sys.platform != "linux":
        raise UnavailableError(
            "testing a cluster in Kubernetes requires Linux on this machine",
            hint="run Outlast and kubectl in a container, a virtual machine or WSL2",
        )

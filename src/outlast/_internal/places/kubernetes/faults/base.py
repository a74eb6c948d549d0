"""The base class of the faults that only Kubernetes has."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, cast

from outlast._internal.drill.faults.base import Fault, Mechanism
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.interfaces.base import Cluster

if TYPE_CHECKING:
    from outlast._internal.places.kubernetes.cluster import KubernetesCluster

POLL_S: Final = 1.0
"""The seconds between polls. Each poll starts a kubectl process, which takes a tenth of a second of CPU."""


class KubernetesFault(Fault):
    """A fault that can be injected only into an attached cluster that runs in Kubernetes."""

    mechanism = Mechanism.MANAGER
    scope = Scope.NODES
    probe_s = 5.0

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Return why the fault is unavailable if the cluster does not run in Kubernetes, otherwise None."""
        if hasattr(cluster, "kubectl"):
            return None
        return "it requires a cluster that runs in Kubernetes (outlast attach k8s://NAMESPACE/NAME)"


def in_kubernetes(cluster: Cluster) -> KubernetesCluster:
    """Cast a cluster to ``KubernetesCluster``. Call this only after ``unavailable_reason`` has returned None."""
    return cast("KubernetesCluster", cluster)

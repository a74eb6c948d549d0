"""Chooses the client that performs switchovers for a cluster in Kubernetes."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from outlast._internal.places.attached.managers import PrimaryManager
from outlast._internal.places.kubernetes.cluster import KubernetesCluster
from outlast._internal.places.kubernetes.operators.by_resource import ResourceManager
from outlast._internal.places.kubernetes.operators.cloudnative import CloudNativeManager
from outlast._internal.places.kubernetes.operators.crunchy import CrunchyManager
from outlast._internal.places.kubernetes.operators.percona import PerconaManager
from outlast._internal.places.kubernetes.patroni_access import PodApiSecrets

BY_RESOURCE: Final[dict[str, type[ResourceManager]]] = {
    "cloudnative-pg": CloudNativeManager,
    "crunchy": CrunchyManager,
    "percona": PerconaManager,
}
"""The operators that take switchover requests through their custom resource."""


def primary_manager(cluster: KubernetesCluster) -> PrimaryManager | None:
    """Return a client that can request a switchover, or None if the cluster offers no way to do so.

    If the cluster file names a manager such as Patroni, the client calls its API through Outlast's relay pod.
    Otherwise, it uses the operator's custom resource.
    """
    section, attached = cluster.section, cluster.attached
    if attached.attachment is not None:
        secrets = PodApiSecrets(cluster.kubectl, section.container, cluster.pods, attached.tls)
        return attached.attachment.manager(replace(cluster.reached().access, secrets=secrets))
    if section.operator in BY_RESOURCE and section.resource:
        return BY_RESOURCE[section.operator](cluster.kubectl, section.resource, cluster.pods)
    return None

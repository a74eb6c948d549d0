"""The CloudNativePG operator itself: where it runs, and what it reports about a cluster."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.timeout_scaling import unscaled
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.places.kubernetes.kubectl import Kubectl
from outlast._internal.places.kubernetes.operators.base import dig
from outlast._internal.places.kubernetes.pod import Pod

CLUSTERS: Final = "clusters.postgresql.cnpg.io"
_SELECTOR: Final = "app.kubernetes.io/name=cloudnative-pg,!cnpg.io/cluster"
"""Selects the operator's Deployment and pods.

The release manifests and the Helm chart both set the first label. The second term excludes a database's pods, which may
inherit that label.
"""
_POLL_S: Final = 2.0
_HEALTH_TIMEOUT_S: Final = 180.0
_HEALTHY: Final = "Cluster in healthy state"
_VERSION: Final = re.compile(r":v?(\d+\.\d+[\w.-]*)(@|$)")


@dataclass(frozen=True, slots=True)
class OperatorDeployment:
    """The operator's Deployment.

    Attributes:
        kubectl: A client for the Deployment's namespace.
    """

    kubectl: Kubectl
    name: str
    replicas: int
    pod_template: Mapping[str, Any] = field(repr=False)

    @property
    def container(self) -> Mapping[str, Any]:
        """The spec of the operator's container."""
        return dict(self.pod_template["spec"]["containers"][0])

    @property
    def version(self) -> str:
        """The version in the image's tag, or "" if the tag has none."""
        version = _VERSION.search(self.container["image"])
        return version[1] if version else ""

    def __str__(self) -> str:
        return f"{self.kubectl.namespace}/{self.name}"

    def scaling(self, replicas: int) -> list[str]:
        """Return the kubectl arguments that scale the Deployment to ``replicas`` pods."""
        return ["scale", f"deployment/{self.name}", f"--replicas={replicas}"]


async def find_operator(kubectl: Kubectl) -> OperatorDeployment:
    """Return the operator's Deployment. Raises UnavailableError unless there is exactly one."""
    found = await operator_deployments(kubectl)
    if len(found) != 1:
        raise UnavailableError(f"expected one Deployment that matches {_SELECTOR}, found {len(found)}")
    return found[0]


async def operator_deployments(kubectl: Kubectl) -> list[OperatorDeployment]:
    """Return the Deployment of each installed operator. Raises KubectlError."""
    return [
        OperatorDeployment(
            replace(kubectl, namespace=deployment["metadata"]["namespace"]),
            deployment["metadata"]["name"],
            dig(deployment, "spec.replicas", 1),
            deployment["spec"]["template"],
        )
        for deployment in await kubectl.items("deployments", _SELECTOR, "--all-namespaces")
    ]


async def operator_pods(kubectl: Kubectl) -> list[Pod]:
    """Return the operator's pods that have an address. Raises KubectlError."""
    pods = map(Pod.of, await kubectl.items("pods", _SELECTOR, "--all-namespaces"))
    return [pod for pod in pods if pod.address]


def unhealthy_reason(cluster: Mapping[str, Any]) -> str:
    """Return why the operator does not report a Cluster as healthy, or ""."""
    phase, reason = dig(cluster, "status.phase", ""), dig(cluster, "status.phaseReason", "")
    if not phase:
        return "the operator has not picked the cluster up"
    if phase != _HEALTHY:
        return f'the operator reports "{phase}"' + (f" ({reason})" if reason else "")
    ready, wanted = dig(cluster, "status.readyInstances", 0), dig(cluster, "spec.instances", 1)
    return "" if ready == wanted else f"{ready} of {wanted} instances are ready"


async def wait_for_operator(kubectl: Kubectl, cluster: str) -> None:
    """Wait until the operator reports a Cluster as healthy. Raises ClusterError, KubectlError."""

    async def unhealthy() -> str:
        if reason := unhealthy_reason(await kubectl.get(CLUSTERS, cluster)):
            await asyncio.sleep(_POLL_S)
        return reason

    await wait_for(unhealthy, unscaled(_HEALTH_TIMEOUT_S), f"a healthy Cluster {cluster}")

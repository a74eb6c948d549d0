"""The base class for operators that take switchover requests through their custom resource."""

from __future__ import annotations

import json
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final

from outlast._internal.base.errors import ClusterError, UnavailableError
from outlast._internal.places.attached.identity import ServerIdentity, WrongTargetError
from outlast._internal.places.attached.managers import WantedLeader
from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError, KubectlFailure
from outlast._internal.places.kubernetes.operators.base import ClusterKind, dig
from outlast._internal.places.kubernetes.operators.patroni import PRIMARY_ROLES
from outlast._internal.places.kubernetes.pod import Pod

PATCH_ATTEMPTS: Final = 5
"""The maximum number of attempts at a patch. An attempt can conflict with the operator's own writes to the resource."""


class ResourceManager(ABC):
    """Finds a cluster's primary, and requests switchovers through an operator's custom resource.

    This class implements ``PrimaryManager``. It finds the primary from the pods' labels, so that step needs no
    permission to read the resource.

    Args:
        resource: The name of the cluster's resource.
        pods: Returns the pods of the attached nodes, by node.

    Attributes:
        subresource: The subresource that a switchover patches, or "" for the resource itself.
        system_id_path: The dotted path of PostgreSQL's system identifier in the resource.
    """

    kind: ClusterKind
    subresource = ""
    system_id_path: str

    def __init__(
        self, kubectl: Kubectl, resource: str, pods: Callable[[], Awaitable[Mapping[str, Pod]]]
    ) -> None:
        self._kubectl, self._resource, self._pods = kubectl, resource, pods
        self._system_ids: set[str] = set()

    async def leadership(self) -> WantedLeader:
        """Return the node whose pod alone is labelled as the primary. Raises OSError if the pods cannot be listed."""
        try:
            pods = await self._pods()
        except KubectlError as error:
            raise ConnectionError(error.message) from error
        leaders = [node for node, pod in pods.items() if pod.role in PRIMARY_ROLES]
        return WantedLeader(leaders[0] if len(leaders) == 1 else None)

    async def verify(self, servers: Mapping[str, ServerIdentity]) -> None:
        """Record the servers' system identifiers, which a switchover later compares with the one in the resource."""
        self._system_ids = {server.system_id for server in servers.values()} - {""}

    async def switchover(self, leader: str, target: str | None) -> None:
        """Request a switchover. Raises ClusterError, or UnavailableError if Kubernetes denies the request."""
        pods = await self._pods()
        if leader not in pods:
            raise ClusterError(f"the primary {leader} has no pod, so no switchover was requested")
        ready = {
            node: pod for node, pod in pods.items() if node != leader and pod.ready and not pod.terminating
        }
        if not ready or (target is not None and target not in ready):
            raise ClusterError(f"{target} has no ready pod" if target else "no standby has a ready pod")
        for pod in pods.values():
            if self.kind.cluster_of(pod) != self._resource:
                raise WrongTargetError(f"the pod {pod.name} does not belong to the resource {self._resource}")
        try:
            await self._request(pods[leader], ready[target] if target else None)
        except KubectlError as error:
            if error.failure is not KubectlFailure.FORBIDDEN:
                raise
            plural, _, group = self.kind.resource_type.partition(".")
            patched = "/".join(filter(None, (plural, self.subresource)))
            raise UnavailableError(
                f"Kubernetes denied the switchover: {error.detail}",
                hint=f"a switchover requires a Role with get on {plural} and patch on {patched}, in the API group "
                f"{group}",
            ) from error

    @abstractmethod
    async def _request(self, leader: Pod, target: Pod | None) -> None:
        """Request the switchover. If ``target`` is given, the caller has verified that it is caught up."""

    async def _read(self) -> dict[str, Any]:
        """Return the resource. Raises WrongTargetError if its system identifier differs from that of the servers."""
        resource = await self._kubectl.get(self.kind.resource_type, self._resource)
        shown = dig(resource, self.system_id_path)
        if shown and self._system_ids - {shown}:
            raise WrongTargetError(
                f"the resource {self._resource} has a different system identifier: {shown}"
            )
        return resource

    async def _patch(self, read: Mapping[str, Any], patch: Mapping[str, Any]) -> bool:
        """Patch the resource unless it has changed since it was read. Return whether it was patched."""
        metadata = {**patch.get("metadata", {}), "resourceVersion": read["metadata"]["resourceVersion"]}
        options = [
            f"--patch={json.dumps({**patch, 'metadata': metadata})}",
            f"--subresource={self.subresource}",
        ]
        # Identify the resource by an object on stdin. If the name were an argument, kubectl would first read the
        # subresource, and the user would also need permission for that read.
        named = {"apiVersion": read["apiVersion"], "kind": read["kind"], "metadata": {"name": self._resource}}
        try:
            await self._kubectl.run(
                "patch", "--filename=-", "--type=merge", *options, stdin=json.dumps(named).encode()
            )
        except KubectlError as error:
            if error.failure is KubectlFailure.CONFLICT:
                return False
            raise
        return True

"""Discovery and switchovers for CloudNativePG.

There is no Patroni: the operator chooses the primary, and records it in the resource's status.

Sources: its documentation, "Automated failover", "Postgres instance manager" and "Replication", and its command
``kubectl cnpg promote``.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any, Final

from outlast._internal.base.errors import ClusterError
from outlast._internal.deployment.operators import cloudnative_timing as timing
from outlast._internal.places.attached.managers import Discovered
from outlast._internal.places.attached.sync_mode import SyncPolicy
from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError
from outlast._internal.places.kubernetes.operators.base import (
    ClusterKind,
    DatabaseLogin,
    Layout,
    PodGroup,
    dig,
)
from outlast._internal.places.kubernetes.operators.by_resource import PATCH_ATTEMPTS, ResourceManager
from outlast._internal.places.kubernetes.pod import Pod

LOG: Final = logging.getLogger("outlast.plugins.kubernetes.operators.cloudnative")

_CLUSTER: Final = "cnpg.io/cluster"
_ROLE: Final = "cnpg.io/instanceRole"
_INSTANCE: Final = {"cnpg.io/podRole": "instance"}
NODE_LOSS_S: Final = timing.NODE_LOSS_NOTICED_S[1]
"""How long Kubernetes can take by default to mark the pods of a lost node as not ready."""
PROMOTION_S: Final = timing.PROMOTION_S


class CloudNativePG(ClusterKind):
    """CloudNativePG clusters. Without ``enableSuperuserAccess``, the superuser has no Secret."""

    operator = "cloudnative-pg"
    title = "CloudNativePG"
    resource_type = "clusters.postgresql.cnpg.io"

    def cluster_of(self, pod: Pod) -> str:
        """Return the name of the cluster in which a pod runs PostgreSQL, or "".

        Pooler and job pods also have the cluster's label, but the result for them is "".
        """
        return pod.labels.get(_CLUSTER, "") if _INSTANCE.items() <= pod.labels.items() else ""

    def container_of(self, pod: Pod) -> str:
        return "postgres"

    async def layout(self, kubectl: Kubectl, group: PodGroup, container: str, user: str) -> Layout:
        """Return how to find the cluster's pods and connect to them, from its resource or the operator's defaults."""
        spec = dig(group.resource, "spec", {})
        _warn_of_absent_pods(group)
        is_old = any("role" in pod.labels and _ROLE not in pod.labels for pod in group.pods)
        return Layout(
            selector={_CLUSTER: group.name, **_INSTANCE},
            role_label="role" if is_old else _ROLE,
            logins=_logins(group.name, spec),
            services=(dig(group.resource, "status.writeService", f"{group.name}-rw"),),
            managed=Discovered(sync=_sync_policy(spec) if spec else None, outage_s=expected_outage_s(spec)),
        )


def _warn_of_absent_pods(group: PodGroup) -> None:
    """Warn about instances that have no pod, because the cluster file will leave them out.

    For example, the operator recreates a deleted primary's pod only after the failover, and a new instance runs as a
    job before it gets its own pod.
    """
    names = set(dig(group.resource, "status.instanceNames", ()))
    if absent := sorted(names - {pod.name for pod in group.pods}):
        LOG.warning(
            "warning: instances without a pod are left out: %s\nhint: attach %s again once it is healthy",
            ", ".join(absent),
            group.name,
        )


def _logins(name: str, spec: Mapping[str, Any]) -> list[DatabaseLogin]:
    bootstraps = [section for section in dig(spec, "bootstrap", {}).values() if isinstance(section, Mapping)]
    bootstrap = bootstraps[0] if bootstraps else {}
    database = bootstrap.get("database", "")
    logins = [DatabaseLogin("", database, dig(bootstrap, "secret.name", f"{name}-app"))]
    if spec.get("enableSuperuserAccess") or not spec:
        secret = dig(spec, "superuserSecret.name", f"{name}-superuser")
        logins.insert(0, DatabaseLogin("postgres", "postgres", secret, optional=not spec))
    roles = [role for role in dig(spec, "managed.roles", ()) if dig(role, "passwordSecret.name")]
    return [
        *logins,
        *(DatabaseLogin(role["name"], database, role["passwordSecret"]["name"]) for role in roles),
    ]


def _sync_policy(spec: Mapping[str, Any]) -> SyncPolicy:
    if stated := dig(spec, "postgresql.synchronous"):
        is_strict = stated.get("dataDurability", "required") == "required"
        if stated.get("method") == "any":
            return SyncPolicy("quorum", stated.get("number", 1), is_strict)
        return SyncPolicy("strict" if is_strict else "on", stated.get("number", 1), is_strict)
    # These older settings are not strict: the operator lowers even minSyncReplicas to the number of ready standbys.
    if standbys := spec.get("maxSyncReplicas"):
        return SyncPolicy("quorum", standbys, False)
    return SyncPolicy("off", 0, False)


def expected_outage_s(spec: Mapping[str, Any]) -> float:
    """Return the downtime that the operator's timeouts allow, given a Cluster's spec."""
    times = timing.FailoverTimes(lambda path: dig({"spec": spec}, path, timing.DEFAULTS[path]))
    return float(times.longest_s)


class CloudNativeManager(ResourceManager):
    """Requests a switchover through the resource's status. The spec is not changed, so there is nothing to undo."""

    kind = CloudNativePG()
    subresource = "status"
    system_id_path = "status.systemID"

    async def sync_policy(self) -> SyncPolicy:
        """Return the synchronous replication policy in the resource. Raises OSError if it cannot be read."""
        try:
            return _sync_policy((await self._kubectl.get(self.kind.resource_type, self._resource))["spec"])
        except KubectlError as error:
            raise ConnectionError(error.message) from error

    async def _request(self, leader: Pod, target: Pod | None) -> None:
        if target is None:  # readiness does not prove that a standby is caught up
            raise ClusterError(
                "no switchover was requested: CloudNativePG promotes the named standby without checking its lag, "
                "and no standby was proven to be caught up"
            )
        for _ in range(PATCH_ATTEMPTS):
            resource = await self._read()
            status = dig(resource, "status", {})
            current, wanted = status.get("currentPrimary"), status.get("targetPrimary")
            if (current, wanted) != (leader.name, leader.name):
                raise ClusterError(
                    f"CloudNativePG does not yet report {leader.name} as a stable primary (currentPrimary is "
                    f"{current}, targetPrimary is {wanted})"
                )
            if await self._patch(resource, {"status": _promotion(status, target.name)}):
                return
        raise ClusterError(
            f"the resource {self._resource} keeps being modified concurrently, so no switchover was requested"
        )


def _promotion(status: Mapping[str, Any], pod: str) -> dict[str, Any]:
    """Return the fields of the status that start a switchover."""
    now = datetime.now(UTC)
    conditions = {condition["type"]: condition for condition in status.get("conditions") or ()}
    before = conditions.get("Ready", {})
    since = before["lastTransitionTime"] if before.get("status") == "False" else f"{now:%Y-%m-%dT%H:%M:%SZ}"
    conditions["Ready"] = {
        "type": "Ready",
        "status": "False",
        "reason": "ClusterIsNotReady",
        "message": "Cluster Is Not Ready",
        "lastTransitionTime": since,
    }
    return {
        "targetPrimary": pod,
        "targetPrimaryTimestamp": f"{now:%Y-%m-%dT%H:%M:%S.%fZ}",
        "phase": "Switchover in progress",
        "phaseReason": f"Switching over to {pod}",
        "conditions": list(conditions.values()),
    }

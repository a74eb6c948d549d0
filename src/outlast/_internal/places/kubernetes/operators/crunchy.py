"""Crunchy Data's operator. Its pods run Patroni, and the operator passes switchover requests on to Patroni.

Sources: its documentation, "Administrative Tasks" and "User Management", and its CRD reference.
"""

from __future__ import annotations

import asyncio
import json
import logging
import re
import secrets
from collections.abc import Mapping
from typing import Any, Final

from outlast._internal.base.errors import ClusterError, UnavailableError
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.places.attached.managers import MOVE_TIMEOUT_S
from outlast._internal.places.attached.sync_mode import SyncPolicy
from outlast._internal.places.kubernetes import janitor
from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError, KubectlFailure
from outlast._internal.places.kubernetes.operators.base import (
    ClusterKind,
    DatabaseLogin,
    Layout,
    PodGroup,
    dig,
    named_port,
)
from outlast._internal.places.kubernetes.operators.by_resource import PATCH_ATTEMPTS, ResourceManager
from outlast._internal.places.kubernetes.operators.patroni import patroni_settings, stored_settings
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.spec import Operator

LOG: Final = logging.getLogger("outlast.plugins.kubernetes.operators.crunchy")

PREFIX: Final = "postgres-operator.crunchydata.com"
TRIGGER: Final = f"{PREFIX}/trigger-switchover"
POLL_S: Final = 1.0
_NOT_OURS: Final = r"[Tt]he request is invalid|rejected our request|test(ing value)? .*failed|NotFound"
"""Matches the kubectl errors that mean that Outlast has no switchover request left to revert.

Either the trigger annotation does not have the value that Outlast set, or the resource is gone.
"""
_CLUSTER: Final = f"{PREFIX}/cluster"
_DATABASE: Final = {f"{PREFIX}/data": "postgres"}


class Crunchy(ClusterKind):
    """Recognises the clusters of Crunchy Data's operator.

    Each database user in the PostgresCluster resource has a Secret. The default user is named after the cluster.
    """

    operator: Operator = "crunchy"
    title = "Crunchy"
    resource_type = f"postgresclusters.{PREFIX}"

    def cluster_of(self, pod: Pod) -> str:
        """Return the name of a PostgreSQL pod's cluster, or "" for any other pod.

        The cluster label alone is not enough, because PgBouncer and pgBackRest pods have it too.
        """
        return pod.labels.get(_CLUSTER, "") if _DATABASE.items() <= pod.labels.items() else ""

    def container_of(self, pod: Pod) -> str:
        return "database"

    async def layout(self, kubectl: Kubectl, group: PodGroup, container: str, user: str) -> Layout:
        """Return the layout from the resource, the pods and Patroni's configuration."""
        listed = sorted(dig(group.resource, "spec.users", ()), key=_lacks_superuser)
        names = [user["name"] for user in listed] or (
            [group.name] if group.resource else ["postgres", group.name]
        )
        secret_names = {user["name"]: user.get("secretName") for user in listed}  # only Percona has this key
        scope = f"{group.name}-ha"
        return Layout(
            selector={_CLUSTER: group.name, **_DATABASE},
            role_label=f"{PREFIX}/role",
            port=named_port(group.pods[0].container(container), "postgres")
            or dig(group.resource, "spec.port", 5432),
            logins=[
                DatabaseLogin(
                    name,
                    "",
                    secret_names.get(name) or f"{group.name}-pguser-{name}",
                    optional=name != names[-1] and not listed,
                )
                for name in (*names, *filter(None, [user]))
            ],
            # Use the Service NAME-ha. The Service NAME-primary is headless, and only points to NAME-ha.
            services=(scope,),
            managed=patroni_settings(await stored_settings(kubectl, scope) or _settings(group.resource)),
        )


def _lacks_superuser(user: Mapping[str, Any]) -> bool:
    return user["name"] != "postgres" and "SUPERUSER" not in user.get("options", "").upper().split()


def _settings(resource: Mapping[str, Any]) -> Mapping[str, Any] | None:
    if not resource:
        return None
    return {
        **dig(resource, "spec.patroni.dynamicConfiguration", {}),
        "ttl": dig(resource, "spec.patroni.leaderLeaseDurationSeconds", 30),
        "loop_wait": dig(resource, "spec.patroni.syncPeriodSeconds", 10),
    }


class CrunchyManager(ResourceManager):
    """Requests a switchover by enabling it in the spec and setting the trigger annotation.

    Both changes are reverted afterwards, even if Outlast dies.
    """

    checks_lag = True
    kind = Crunchy()
    system_id_path = "status.patroni.systemIdentifier"
    _done_path = "status.patroni.switchover"

    async def sync_policy(self) -> SyncPolicy:
        """Return the synchronous replication policy from Patroni's configuration. Raises OSError if unreadable."""
        try:
            policy = patroni_settings(await stored_settings(self._kubectl, f"{self._resource}-ha")).sync
        except KubectlError as error:
            raise ConnectionError(error.message) from error
        if policy is None:
            raise ConnectionError("cannot read Patroni's configuration")
        return policy

    async def _request(self, leader: Pod, target: Pod | None) -> None:
        trigger = f"outlast-{secrets.token_hex(6)}"
        instance = target.labels[f"{PREFIX}/instance"] if target else None
        wanted = {"enabled": True, "type": "Switchover", "targetInstance": instance}
        request = {
            "metadata": {"annotations": {TRIGGER: trigger}},
            "spec": {"patroni": {"switchover": wanted}},
        }
        for _ in range(PATCH_ATTEMPTS):
            resource = await self._read()
            self._check_resource(resource)
            arguments = self._undo_arguments(resource, trigger)
            undo = janitor.register(
                f"restore the spec of {self._resource}", self._kubectl.argv(*arguments), done_if=_NOT_OURS
            )
            try:
                if await self._patch(resource, request):
                    return await self._wait(trigger, leader)
            except KubectlError as error:
                if error.failure is KubectlFailure.FORBIDDEN:
                    arguments = []
                raise
            finally:
                await asyncio.shield(self._restore(arguments, undo))
        raise ClusterError(
            f"the resource {self._resource} keeps being modified concurrently, so no switchover was requested"
        )

    def _check_resource(self, resource: Mapping[str, Any]) -> None:
        """Raise OutlastError if a switchover request that is written into this resource would not be carried out."""
        if any(
            owner["kind"] == "PerconaPGCluster" for owner in dig(resource, "metadata.ownerReferences", ())
        ):
            raise UnavailableError(
                f"Percona's operator manages {self._resource}, and would overwrite a request in its PostgresCluster",
                hint="attach the cluster again by its k8s:// URL; a switchover requires crVersion 2.3 or newer",
            )

    def _undo_arguments(self, resource: Mapping[str, Any], trigger: str) -> list[str]:
        """Return the kubectl arguments that revert Outlast's switchover request.

        The patch applies only if the trigger annotation still has the value ``trigger``.
        """
        before = dig(resource, "spec.patroni.switchover")
        earlier = dig(resource, "metadata.annotations", {}).get(TRIGGER)
        if earlier and dig(before or {}, "enabled"):
            if earlier != dig(resource, self._done_path):
                raise ClusterError(f"the operator has not finished the switchover requested by {TRIGGER}")
            # The operator starts a switchover when the annotation differs from the value in the resource's status.
            # After this switchover, the status holds Outlast's value. Restoring the earlier annotation would start
            # another switchover, so remove the annotation instead.
            LOG.warning("warning: the annotation %s of %s will be removed", TRIGGER, self._resource)
            earlier = None
        annotation = "/metadata/annotations/" + TRIGGER.replace("/", "~1")
        section = "/spec/patroni" + ("" if dig(resource, "spec.patroni") is None else "/switchover")
        steps = [{"op": "test", "path": annotation, "value": trigger}]
        for path, value in ((annotation, earlier), (section, before)):
            steps.append(
                {"op": "remove", "path": path}
                if value is None
                else {"op": "add", "path": path, "value": value}
            )
        return [
            "patch",
            self.kind.resource_type,
            self._resource,
            "--type=json",
            f"--patch={json.dumps(steps)}",
        ]

    async def _restore(self, arguments: list[str], undo: janitor.Undo) -> None:
        """Revert the switchover request. If that fails, a detached cleanup process retries after Outlast exits."""
        try:
            if arguments:
                await self._kubectl.run(*arguments)
        except KubectlError as error:
            if not re.search(_NOT_OURS, error.detail):
                LOG.warning(
                    "warning: spec.patroni.switchover of %s has not been restored yet: %s",
                    self._resource,
                    error.message,
                )
                return
        undo.dismiss()

    async def _is_done(self, trigger: str, leader: Pod) -> bool:
        return bool(dig(await self._read(), self._done_path) == trigger)

    async def _wait(self, trigger: str, leader: Pod) -> None:
        async def unmet() -> str:
            await asyncio.sleep(POLL_S)
            done = await self._is_done(trigger, leader)
            return (
                ""
                if done
                else "the resource's status does not show the request yet; check the operator's log"
            )

        await wait_for(unmet, MOVE_TIMEOUT_S, "the operator's switchover")

"""Percona's operator, a fork of Crunchy's with the same pod labels, Secrets and Services.

The operator generates a Crunchy PostgresCluster from its own PerconaPGCluster resource, and overwrites the
PostgresCluster's annotations and ``spec.patroni``. A switchover must therefore be requested in the
PerconaPGCluster. Source: ``PerconaPGCluster.ToCrunchy`` in the operator.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from outlast._internal.base.errors import ClusterError
from outlast._internal.places.kubernetes.operators.base import dig
from outlast._internal.places.kubernetes.operators.crunchy import Crunchy, CrunchyManager
from outlast._internal.places.kubernetes.operators.patroni import PRIMARY_ROLES
from outlast._internal.places.kubernetes.pod import Pod

GROUP: Final = "pgv2.percona.com"
OWN_TRIGGER: Final = f"{GROUP}/trigger-switchover"


class Percona(Crunchy):
    """Percona's operator, version 2.3 and newer. The pods of older versions are indistinguishable from Crunchy's."""

    operator = "percona"
    title = "Percona"
    resource_type = f"perconapgclusters.{GROUP}"

    def cluster_of(self, pod: Pod) -> str:
        """Return the name of a database pod's cluster, or "" if Percona's operator does not run it."""
        is_percona = pod.labels.get("app.kubernetes.io/managed-by") == "percona-postgresql-operator"
        return super().cluster_of(pod) if is_percona else ""


class PerconaManager(CrunchyManager):
    """Requests a switchover in the same way as ``CrunchyManager``, but in the PerconaPGCluster resource."""

    kind = Percona()
    system_id_path = "status.patroni.status.systemIdentifier"
    _done_path = "status.patroni.status.switchover"

    def _check_resource(self, resource: Mapping[str, Any]) -> None:
        # Outlast requests a switchover with Crunchy's annotation. If Percona's own annotation is set too, the
        # operator copies both to the same key, in random order. Each time that key's value changes, another
        # switchover starts.
        if OWN_TRIGGER in dig(resource, "metadata.annotations", {}):
            raise ClusterError(
                f"{self._resource} has the annotation {OWN_TRIGGER}, so a request could cause repeated switchovers",
                hint="remove the annotation once its switchover has finished",
            )

    async def _is_done(self, trigger: str, leader: Pod) -> bool:
        """Return whether the switchover has finished, according to the resource's status or the pods' roles.

        The roles are needed because older operator versions omit Patroni's status from the resource.
        """
        pods = (await self._pods()).values()
        has_moved = any(pod.role in PRIMARY_ROLES and pod.name != leader.name for pod in pods)
        return has_moved or await super()._is_done(trigger, leader)

"""Zalando's operator. Its pods run Patroni, so a switchover goes through Patroni's API.

Sources: its documentation, "Cluster manifest reference" and "Configuration parameters".
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from outlast._internal.places.kubernetes.kubectl import Kubectl
from outlast._internal.places.kubernetes.operators.base import DatabaseLogin, Layout, PodGroup, dig
from outlast._internal.places.kubernetes.operators.patroni import PlainPatroni
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.variables import stated_variables


class Zalando(PlainPatroni):
    """Zalando clusters. Labels and Secret names are configurable, so they are read from the pods' variables."""

    operator = "zalando"
    title = "Zalando"
    resource_type = "postgresqls.acid.zalan.do"

    def cluster_of(self, pod: Pod) -> str:
        """Return the cluster name (Patroni's scope) of a pod that runs Zalando's Spilo image, or "" for other pods."""
        variables = stated_variables(pod, pod.container("postgres"))
        if variables.first("PGROOT") and variables.first("KUBERNETES_SCOPE_LABEL"):
            return variables.text("SCOPE")
        return pod.labels.get("cluster-name", "") if pod.labels.get("application") == "spilo" else ""

    def container_of(self, pod: Pod) -> str:
        return str(pod.container("postgres")["name"])

    async def layout(self, kubectl: Kubectl, group: PodGroup, container: str, user: str) -> Layout:
        """Return how to find the cluster's pods and connect to them.

        This is the result for plain Patroni, with logins from the Secrets that the operator keeps for each user.
        """
        layout = await super().layout(kubectl, group, container, user)
        usual = f"postgres.{group.name}.credentials.postgresql.acid.zalan.do"
        known = [login for login in layout.logins if login.secret or login.variable]
        superuser = known[0] if known else DatabaseLogin("postgres", "postgres", usual)
        layout.logins = [superuser]
        if user and superuser.user in superuser.secret:
            owned = (
                name for name, owner in dig(group.resource, "spec.databases", {}).items() if owner == user
            )
            secret = superuser.secret.replace(superuser.user, user.replace("_", "-"), 1)
            layout.logins = [superuser, DatabaseLogin(user, next(owned, "postgres"), secret, optional=True)]
        if not any(layout.role_label in pod.labels for pod in group.pods) and layout.role_label == "role":
            layout.role_label = "spilo-role"
        return layout

    def settings(self, group: PodGroup) -> Mapping[str, Any] | None:
        """Return ``spec.patroni``, which names the timeouts and the synchronous mode as Patroni does."""
        return dig(group.resource, "spec.patroni", {}) if group.resource else None

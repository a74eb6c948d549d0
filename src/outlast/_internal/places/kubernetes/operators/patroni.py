"""Recognises pods that run Patroni without an operator, and handles any other pods that ``--selector`` selects.

Sources: Patroni documentation, "Using Patroni with Kubernetes" and "Environment Configuration Settings".
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import re
from collections.abc import Mapping, Sequence
from typing import Any, Final
from urllib.parse import urlsplit

from outlast._internal.places.attached.managers import ATTACHMENTS, Discovered
from outlast._internal.places.kubernetes.kubectl import Kubectl
from outlast._internal.places.kubernetes.operators.base import (
    ClusterKind,
    DatabaseLogin,
    Layout,
    PodGroup,
    dig,
    named_port,
    owner_of,
)
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.variables import (
    Variables,
    read_variables,
    readable,
    stated_variables,
)

PATRONI: Final = "patroni"
PRIMARY_ROLES: Final = ("primary", "master", "leader")
API_PORT: Final = 8008
_ROLES: Final = (*PRIMARY_ROLES, "replica", "standby")
_LOGINS: Final = (
    ("PATRONI_SUPERUSER_PASSWORD", "PATRONI_SUPERUSER_USERNAME"),
    ("PGPASSWORD_SUPERUSER", "PGUSER_SUPERUSER"),
    ("POSTGRES_POSTGRES_PASSWORD", ""),
    ("POSTGRES_PASSWORD", "POSTGRES_USER"),
    ("PGPASSWORD", "PGUSER"),
)
"""The (password, user) pairs of environment variables that images accept. The default user is postgres."""
_WANTED: Final = "|".join(
    (*(name for pair in _LOGINS for name in pair if name), r"PATRONI_.*(LABELS?|SCOPE|LISTEN)")
)
_CHANGING: Final = re.compile(r"hash|revision|version|chart|pod-name|pod-index|role|topology\.")
"""Matches labels whose values can change when a pod is replaced or after a failover."""


class SelectedPods(ClusterKind):
    """Pods that ``--selector`` selects and that match no known kind of cluster. They have no cluster manager."""

    title = "pods"

    def cluster_of(self, pod: Pod) -> str:
        """Return "": plain pods have no cluster name."""
        return ""

    def container_of(self, pod: Pod) -> str:
        """Return the container that shows most signs of Patroni or PostgreSQL, else the first."""
        best = max(pod.document["spec"]["containers"], key=lambda container: _signs(pod, container))
        return str(best["name"])

    async def layout(self, kubectl: Kubectl, group: PodGroup, container: str, user: str) -> Layout:
        """Work out the pods' selector, role label, port and logins from their manifests and environment variables."""
        return _common_layout(
            group, container, await read_variables(kubectl, group.pods[0], container, _WANTED)
        )


class PlainPatroni(SelectedPods):
    """Pods that run Patroni, whichever labels and DCS Patroni is configured with."""

    title = "Patroni"

    def cluster_of(self, pod: Pod) -> str:
        """Return Patroni's scope (cluster name), or else the name of the pod's owner, or else the pod's base name.

        Return "" if the pod does not appear to run Patroni.
        """
        container = pod.container(self.container_of(pod))
        kind, owner = owner_of(pod)
        # A pooler or a client may share Patroni's labels, variables or image, but lacks Patroni's status annotation.
        # Without that annotation, a pod counts only if no ReplicaSet owns it and it shows signs of Patroni. A pod
        # with an owner needs one sign, and a pod without an owner needs two.
        if not _status(pod) and (kind == "ReplicaSet" or _signs(pod, container)[0] < (1 if kind else 2)):
            return ""
        variables = stated_variables(pod, container)
        return (
            pod.labels.get(_scope_label(variables))
            or variables.text("PATRONI_SCOPE", "SCOPE")
            or owner
            or re.sub(r"-\d+$", "", pod.name)
        )

    async def layout(self, kubectl: Kubectl, group: PodGroup, container: str, user: str) -> Layout:
        """Work out the cluster's labels, ports, Services and settings from Patroni's variables and annotations."""
        pod = next((pod for pod in group.pods if _status(pod)), group.pods[0])
        variables = await read_variables(kubectl, pod, container, _WANTED)
        scope = variables.text("PATRONI_SCOPE", "SCOPE") or group.name
        layout = _common_layout(group, container, variables)
        stated = variables.text("PATRONI_KUBERNETES_LABELS", "KUBERNETES_LABELS")
        if _scope_label(variables) in layout.selector and stated:
            keys = {_scope_label(variables), *re.findall(r"[\w./-]+", stated)}
            layout.selector = {key: value for key, value in layout.selector.items() if key in keys}
        layout.role_label = (
            variables.text("PATRONI_KUBERNETES_ROLE_LABEL", "KUBERNETES_ROLE_LABEL")
            or layout.role_label
            or "role"
        )
        status = _status(pod)
        layout.port = (
            _port(status.get("conn_url"), variables.text("PATRONI_POSTGRESQL_LISTEN")) or layout.port
        )
        api_port = _port(status.get("api_url"), variables.text("PATRONI_RESTAPI_LISTEN")) or API_PORT
        has_certificate = variables.text("PATRONI_RESTAPI_CERTFILE", "SSL_RESTAPI_CERTIFICATE_FILE")
        is_secure = str(status["api_url"]).startswith("https:") if status else has_certificate
        layout.api = f"{'https' if is_secure else 'http'}://{{pod}}:{api_port}"
        layout.primary_roles = variables.text("PATRONI_KUBERNETES_LEADER_LABEL_VALUE").split()
        layout.services = (scope, group.name)
        layout.managed = patroni_settings(await stored_settings(kubectl, scope) or self.settings(group))
        layout.managed.manager = PATRONI
        return layout

    def settings(self, group: PodGroup) -> Mapping[str, Any] | None:
        """Return Patroni's dynamic configuration from the operator's resource, or None if there is no resource."""
        return None


async def stored_settings(kubectl: Kubectl, scope: str) -> Mapping[str, Any] | None:
    """Return Patroni's dynamic configuration from Kubernetes, or None if it is stored elsewhere or unreadable."""
    name = f"{scope}-config"
    for resource in await asyncio.gather(
        *(readable(kubectl, kind, name) for kind in ("endpoints", "configmap"))
    ):
        if settings := _annotation(resource or {}, "config"):
            return settings
    return None


def patroni_settings(settings: Mapping[str, Any] | None) -> Discovered:
    """Derive the synchronous mode and the allowed downtime from a dynamic configuration, if there is one."""
    found = Discovered()
    if settings is not None:
        ATTACHMENTS[PATRONI].read_settings(settings, found)
    return found


def _common_layout(group: PodGroup, container: str, variables: Variables) -> Layout:
    first, *others = group.pods
    roles = (key for pod in group.pods for key, value in pod.labels.items() if value in _ROLES)
    role_label = min(roles, key=lambda key: "role" not in key, default="")
    shared = {
        key: value
        for key, value in first.labels.items()
        if all(pod.labels.get(key) == value for pod in others)
    }
    lasting = {key: value for key, value in shared.items() if key != role_label and not _CHANGING.search(key)}
    return Layout(
        selector=lasting,
        role_label=role_label,
        port=named_port(first.container(container), "postgresql", "postgres", "pg") or 5432,
        logins=_logins(variables),
    )


def _logins(variables: Variables) -> Sequence[DatabaseLogin]:
    logins = []
    for password, user in _LOGINS:
        if found := variables.get(password):
            name = variables.text(user) or "postgres"
            if found.secret:
                logins.append(DatabaseLogin(name, "postgres", secret=found.secret, key=found.key))
            else:
                logins.append(DatabaseLogin(name, "postgres", variable=found.name))
    return logins or [DatabaseLogin(variables.text("PATRONI_SUPERUSER_USERNAME", "PGUSER_SUPERUSER"))]


def _signs(pod: Pod, container: Mapping[str, Any]) -> tuple[int, int]:
    """Return how many signs of Patroni a container shows, and how many of PostgreSQL."""
    variables = stated_variables(pod, container)
    ports = {port["containerPort"] for port in container.get("ports") or ()}
    command = " ".join(
        (container.get("image", ""), *container.get("command", ()), *container.get("args", ()))
    )
    is_helper = re.search(r"exporter|bouncer|proxy|pgpool|etcd|backrest|metrics", container["name"])
    patroni = (
        variables.first("PATRONI_NAME", "PATRONI_SCOPE", "PATRONI_KUBERNETES_LABELS", "SPILO_CONFIGURATION"),
        API_PORT in ports,
        re.search(r"patroni|spilo", command),
    )
    postgres = (5432 in ports, "postgres" in container["name"])
    signs = sum(map(bool, patroni))
    return (0, 0) if is_helper and signs < 2 else (signs, sum(postgres))


def _scope_label(variables: Variables) -> str:
    return variables.text("PATRONI_KUBERNETES_SCOPE_LABEL", "KUBERNETES_SCOPE_LABEL") or "cluster-name"


def _status(pod: Pod) -> Mapping[str, Any]:
    """Return the member status from the pod's annotation. Patroni writes it only if Kubernetes is its DCS."""
    status = _annotation(pod.document, "status")
    return status if "api_url" in status else {}


def _annotation(document: Mapping[str, Any], key: str) -> Mapping[str, Any]:
    with contextlib.suppress(ValueError):
        if isinstance(value := json.loads(dig(document, "metadata.annotations", {}).get(key, "")), dict):
            return value
    return {}


def _port(url: object, listen: str) -> int | None:
    """Return the port of the listen address, which is the port inside the pod. Fall back to the port in ``url``."""
    if stated := re.search(r":(\d+)$", listen):
        return int(stated[1])
    with contextlib.suppress(ValueError):
        return urlsplit(str(url or "")).port
    return None

"""Lists the permissions that each action needs, and checks them in one call, like ``kubectl auth can-i``."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any, Final

from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError, KubectlFailure
from outlast._internal.places.kubernetes.spec import KubernetesSection

CONNECT: Final = "connect"
"""The key in ``needs`` for the permissions needed to connect to the cluster.

They allow Outlast to watch the pods, read the password and start the relay pod that forwards connections.
"""
CONTAINERS: Final = "containers"
"""The key in ``needs`` for the permissions to add ephemeral containers.

The faults that use these containers run their own check: a dry run, which also passes through admission control.
"""
REPORTS: Final = "reports"
"""The key in ``needs`` for the permissions to collect pod logs and Events for a run."""


@dataclass(frozen=True, slots=True)
class Permission:
    """One verb on a resource, as written in a Role. ``name`` limits it to a single object."""

    verb: str
    resource: str
    group: str = ""
    name: str = ""
    all_namespaces: bool = False

    def __str__(self) -> str:
        resource, slash, subresource = self.resource.partition("/")
        kind = f"{resource}.{self.group}" if self.group else resource
        which = "in all namespaces" if self.all_namespaces else self.name
        return f"{self.verb} {kind}{slash}{subresource} {which}".strip()

    @property
    def is_cluster_wide(self) -> bool:
        """Whether only a ClusterRole can grant it."""
        return self.all_namespaces or self.resource == "nodes"

    def review(self, namespace: str) -> dict[str, Any]:
        """Return the SelfSubjectAccessReview that checks whether the user has this permission."""
        resource, _, subresource = self.resource.partition("/")
        attributes = {
            "verb": self.verb,
            "group": self.group,
            "resource": resource,
            "subresource": subresource,
            "name": self.name,
            "namespace": "" if self.is_cluster_wide else namespace,
        }
        return {
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SelfSubjectAccessReview",
            "spec": {"resourceAttributes": attributes},
        }


@dataclass(frozen=True, slots=True)
class Denial:
    """Why RBAC does not permit an action, and what to do about it."""

    reason: str
    remedy: str


_LIST_PODS: Final = Permission("list", "pods")
_EVICT: Final = Permission("create", "pods/eviction")
_NODE_STATE: Final = (
    Permission("get", "nodes"),
    Permission("get", "leases", "coordination.k8s.io", all_namespaces=True),
)
_SCALE_OPERATOR: Final = (
    Permission("list", "pods", all_namespaces=True),
    Permission("list", "deployments", "apps", all_namespaces=True),
    Permission("patch", "deployments/scale", "apps", all_namespaces=True),
)


def needs(section: KubernetesSection) -> Mapping[str, tuple[Permission, ...]]:
    """Return the permissions to check, by action or fault name. Each action also needs those under ``CONNECT``."""
    secret = (Permission("get", "secrets", name=section.secret),) if section.secret else ()
    service = (Permission("get", "services", name=section.service),) if section.service else ()
    pods = (Permission(verb, "pods") for verb in ("get", "list", "watch", "create", "delete"))
    switchover = {
        "cloudnative-pg": tuple(
            Permission(verb, resource, "postgresql.cnpg.io", section.resource)
            for verb, resource in (("get", "clusters"), ("patch", "clusters/status"))
        ),
        "crunchy": tuple(
            Permission(verb, "postgresclusters", "postgres-operator.crunchydata.com", section.resource)
            for verb in ("get", "patch")
        ),
        "percona": tuple(
            Permission(verb, "perconapgclusters", "pgv2.percona.com", section.resource)
            for verb in ("get", "patch")
        ),
    }
    neighbors = () if "*" in section.drain_may_affect else (Permission("list", "pods", all_namespaces=True),)
    return {
        CONNECT: (*pods, Permission("create", "pods/exec"), *secret),
        REPORTS: (Permission("get", "pods/log"), Permission("list", "events")),
        "load": service,
        "switchover": switchover.get(section.operator, ()),
        "pod_evict": (_EVICT,),
        "node_drain": (_EVICT, *(Permission(verb, "nodes") for verb in ("get", "list", "patch")), *neighbors),
        **dict.fromkeys(("net_partition", "net_blackhole"), (Permission("list", "services"),)),
        **dict.fromkeys(("node_partition", "kubelet_partition"), (*_NODE_STATE, *neighbors)),
        "operator_stop": _SCALE_OPERATOR,
        "rolling_update": tuple(
            Permission(verb, "clusters", "postgresql.cnpg.io", section.resource) for verb in ("get", "patch")
        ),
        CONTAINERS: tuple(Permission(verb, "pods/ephemeralcontainers") for verb in ("get", "patch")),
    }


async def denials(kubectl: Kubectl, section: KubernetesSection) -> dict[str, Denial]:
    """Return the keys of ``needs`` that RBAC does not permit, with the reasons. Raises KubectlError."""
    wanted, found = needs(section), {}
    lacking = await _denied(kubectl, [permission for needed in wanted.values() for permission in needed])
    for action, needed in wanted.items():
        if missing := [permission for permission in needed if permission in lacking]:
            is_wide = any(permission.is_cluster_wide for permission in missing)
            reason = f"Kubernetes does not permit you to {', '.join(map(str, missing))}"
            ask = (
                "check the namespace name, or ask your administrator"
                if _LIST_PODS in missing
                else "ask your administrator"
            )
            found[action] = Denial(
                reason if is_wide else f"{reason} in the namespace {section.namespace}",
                f"{ask} for the {'ClusterRole' if is_wide else 'Role'} described in docs/guides/kubernetes.md",
            )
    return found


async def _denied(kubectl: Kubectl, wanted: Collection[Permission]) -> set[Permission]:
    """Return the permissions that the user lacks. Raises KubectlError."""
    asked = list(dict.fromkeys(wanted))
    reviews = {
        "apiVersion": "v1",
        "kind": "List",
        "items": [permission.review(kubectl.namespace) for permission in asked],
    }
    arguments = ("create", "--filename=-", "--validate=false", '--output=jsonpath={.status.allowed}{"\\n"}')
    try:
        answers = (await kubectl.run(*arguments, stdin=json.dumps(reviews).encode())).split()
    except KubectlError as error:
        # A proxy may forbid the access review and still allow the real requests, so assume that nothing is denied.
        if error.failure is KubectlFailure.FORBIDDEN:
            return set()
        raise
    if len(answers) != len(asked):
        raise kubectl.error(("auth", "can-i"), f"expected {len(asked)} answers, got {len(answers)}")
    return {permission for permission, answer in zip(asked, answers, strict=True) if answer != "true"}

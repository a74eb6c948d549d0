"""The interface for recognising and describing a PostgreSQL cluster in Kubernetes. Each operator has a subclass."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from outlast._internal.places.attached.managers import Discovered
from outlast._internal.places.kubernetes.kubectl import Kubectl
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.spec import Operator


@dataclass(frozen=True, slots=True)
class DatabaseLogin:
    """A database user and the location of its password.

    An empty ``user`` or ``database`` is filled in from the Secret, if the Secret contains that value.

    Attributes:
        secret: The Secret that holds the password under ``key``.
        variable: The environment variable in the pod's spec that holds the password, if no Secret does.
        optional: Whether the Secret may be missing, in which case the next login is tried.
    """

    user: str = ""
    database: str = ""
    secret: str = ""
    key: str = "password"
    variable: str = ""
    optional: bool = False


@dataclass(slots=True, kw_only=True)
class Layout:
    """How to find the pods of a cluster in Kubernetes, and how to connect to them.

    Attributes:
        logins: The possible logins, in the order in which to try them.
        services: The usual names of the Service that routes to the primary.
        primary_roles: Additional values of the role label that mark the primary.
        api: The URL of the cluster manager's API, with the placeholder ``{pod}`` for the host. It is "" if Outlast
            does not use such an API.
        managed: What is known about the cluster manager, such as its name, its synchronous mode and the downtime
            that its timeouts allow.
    """

    selector: Mapping[str, str]
    role_label: str = ""
    port: int = 5432
    logins: Sequence[DatabaseLogin] = ()
    services: Sequence[str] = ()
    primary_roles: Sequence[str] = ()
    api: str = ""
    managed: Discovered = field(default_factory=Discovered)


@dataclass(frozen=True, slots=True)
class PodGroup:
    """The database pods of one cluster.

    ``resource`` is the operator's custom resource for the cluster. It is empty if the resource is unavailable.
    """

    kind: ClusterKind
    name: str
    pods: Sequence[Pod]
    resource: Mapping[str, Any] = field(default_factory=dict)


class ClusterKind(ABC):
    """Recognises and describes the PostgreSQL clusters of one Kubernetes operator, or those that have no operator.

    Attributes:
        operator: The value of ``kubernetes.operator`` in the cluster file.
        title: The name of this kind of cluster in messages.
        resource_type: The operator's custom resource type as kubectl names it, or "" if there is no operator.
    """

    operator: Operator = "none"
    title: str
    resource_type = ""

    @abstractmethod
    def cluster_of(self, pod: Pod) -> str:
        """Return the name of the cluster in which a pod runs PostgreSQL, or "" if it is not such a pod."""

    @abstractmethod
    def container_of(self, pod: Pod) -> str:
        """Return the name of the container that runs PostgreSQL."""

    @abstractmethod
    async def layout(self, kubectl: Kubectl, group: PodGroup, container: str, user: str) -> Layout:
        """Return how a cluster is set up. ``user`` is the database user that was requested, or ""."""


def dig(document: Mapping[str, Any], path: str, default: Any = None) -> Any:
    """Return the value at a dotted path."""
    value: Any = document
    for key in path.split("."):
        value = value.get(key) if isinstance(value, Mapping) else None
    return default if value is None else value


def named_port(container: Mapping[str, Any], *names: str) -> int | None:
    """Return the number of a container's port that has one of these names."""
    ports = container.get("ports") or ()
    return next((port["containerPort"] for port in ports if port.get("name") in names), None)


def owner_of(pod: Pod) -> tuple[str, str]:
    """Return the kind and the name of a pod's controller; both are empty if it has none."""
    owners = pod.document["metadata"].get("ownerReferences") or ()
    return next(((owner["kind"], owner["name"]) for owner in owners if owner.get("controller")), ("", ""))

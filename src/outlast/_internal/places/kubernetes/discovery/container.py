"""Chooses the container in which a cluster's pods run PostgreSQL."""

from __future__ import annotations

from outlast._internal.base.errors import ConfigError
from outlast._internal.places.kubernetes.operators.base import PodGroup


def choose_container(group: PodGroup, stated: str | None) -> str:
    """Return the container ``stated``, or else the usual one. Raises ConfigError if the pod lacks ``stated``."""
    pod = group.pods[0]
    names = [container["name"] for container in pod.document["spec"]["containers"]]
    if stated is not None and stated not in names:
        raise ConfigError(
            f"the pod {pod.name} has no container {stated}; its containers are {', '.join(names)}",
            key="--container",
        )
    return stated or group.kind.container_of(pod)

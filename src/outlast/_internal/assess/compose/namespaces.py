"""Finds the services of a Compose project that run in a namespace of another of its services."""

from __future__ import annotations

from collections.abc import Iterator

from outlast._internal.assess.compose.isolation_keys import ComposeModel


def shared_namespaces(model: ComposeModel) -> Iterator[tuple[str, str, str]]:
    """Yield each such service, the key with which it joins the namespace, and the service that owns it."""
    owners = {}
    for name, service in model["services"].items():
        owners[f"service:{name}"] = name
        if container := service.get("container_name"):
            owners[f"container:{container}"] = name
    for name, service in model["services"].items():
        for key in ("network_mode", "ipc", "pid"):
            if owner := owners.get(service.get(key, "")):
                yield name, key, owner

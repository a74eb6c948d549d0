"""Reads the methods with which Patroni creates a standby."""

from __future__ import annotations

from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.places.as_written.production.backup_jobs import with_scripts


def method_code(stack: Stack, host: str) -> dict[str, str]:
    """Return the command of each of a host's ``create_replica_methods``, with the scripts that it calls."""
    node = Deployment.of(stack).patroni.node_on(host)
    if node is None:
        return {}
    return {
        name: with_scripts(node.service.host, node.postgresql[f"{name}.command"].text)
        for name in node.replica_methods
    }


def pgbackrest_methods(stack: Stack, host: str) -> list[str]:
    """Return those of a host's methods that run pgBackRest."""
    return [name for name, code in method_code(stack, host).items() if "pgbackrest" in code]


def is_only_restored(stack: Stack, host: str) -> bool:
    """Return whether a node can only be created from a backup."""
    return 0 < len(pgbackrest_methods(stack, host)) == len(method_code(stack, host))

"""Exports a primary and its standbys as Docker Compose services."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.clusters.export_coverage import ROLES, Coverage
from outlast._internal.monitoring.compose_export.parts import (
    CONFIG,
    SUPERUSER_PASSWORD,
    ComposeExport,
    Parts,
    create_cluster_script,
    lines,
    password_script,
    roles_sql,
    script,
    server,
    server_conf,
    server_coverage,
)
from outlast._internal.postgres.servers.settings import (
    POSTGRES_PORT,
    REPLICATOR,
    hba_lines,
    server_parameters,
)
from outlast._internal.systems.streaming.promotion import synchronous_standby_names
from outlast._internal.systems.streaming.settings import eligible

PASSWORDS: Final = {**SUPERUSER_PASSWORD, REPLICATOR: "REPLICATION_PASSWORD"}


def parts(spec: ClusterSpec, roles: Mapping[str, str]) -> Parts:
    """Return the cluster's containers and configuration files.

    Args:
        roles: Additional database roles to create, each with the name of the environment variable that holds its
            password.
    """
    passwords = {**PASSWORDS, **roles}
    names = [node.name for node in spec.nodes]
    first = spec.primary().name
    containers = {}
    for node in spec.nodes:
        peers = [name for name in names if name not in (first, node.name)]
        words = ["sh", f"{CONFIG}/server.sh", first, *peers]
        containers[node.name] = server(node, words, {POSTGRES_PORT: node.port}, passwords)
    waits = _synchronous(spec)
    texts = {
        "passwords.sh": password_script(passwords),
        "create-cluster.sh": create_cluster_script(spec),
        "server.sh": script("server.sh", __package__),
        "server.sql": roles_sql(passwords, (), spec),
        "server.conf": server_conf({**server_parameters(spec), **waits}),
        "server.pg_hba.conf": lines(hba_lines(spec)),
    }
    never_relaxed = {
        "sync": "exported as strict, because without a cluster manager, commits block when all standbys are down"
    }
    coverage = Coverage(
        (ROLES, "sync", "sync_strict", "sync_standbys"), never_relaxed if spec.sync == "on" and waits else {}
    )
    files = {f"config/{name}": text for name, text in texts.items()}
    return Parts(containers, files, passwords, coverage=coverage | server_coverage(spec))


def _synchronous(spec: ClusterSpec) -> dict[str, str]:
    """Return the ``synchronous_standby_names`` setting that all servers share, or {} if commits need not wait.

    The list includes the initial primary, because it may become a standby.
    """
    first = spec.primary().name
    standbys = eligible(spec, first)
    if spec.sync == "off" or not standbys:
        return {}
    return {
        "synchronous_standby_names": synchronous_standby_names(
            spec.sync, (*standbys, first), spec.sync_standbys
        )
    }


EXPORT: Final = ComposeExport(parts)

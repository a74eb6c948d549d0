"""A primary and its standbys as containers."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast.config.cluster import ClusterSpec
from outlast.plugins.compose.export.parts import (
    CONFIG,
    SUPERUSER_PASSWORD,
    ComposeExport,
    Parts,
    lines,
    password_script,
    roles_sql,
    script,
    server,
    server_conf,
)
from outlast.plugins.postgres.servers.settings import POSTGRES_PORT, REPLICATOR, hba_lines, server_parameters

PASSWORDS: Final = {**SUPERUSER_PASSWORD, REPLICATOR: "REPLICATION_PASSWORD"}


def parts(spec: ClusterSpec, roles: Mapping[str, str]) -> Parts:
    """Return what the cluster brings. roles: passwords of the database's own roles."""
    passwords = {**PASSWORDS, **roles}
    names = [node.name for node in spec.nodes]
    first = spec.primary().name
    containers = {}
    for node in spec.nodes:
        peers = [name for name in names if name not in (first, node.name)]
        words = ["sh", f"{CONFIG}/server.sh", first, *peers]
        containers[node.name] = server(node, words, {POSTGRES_PORT: node.port}, passwords)
    waits = {} if spec.sync == "off" else {"synchronous_standby_names": f"ANY {spec.sync_standbys} (*)"}
    texts = {
        "passwords.sh": password_script(passwords),
        "create-cluster.sh": script("create-cluster.sh"),
        "server.sh": script("server.sh", __package__),
        "server.sql": roles_sql(passwords, (), spec),
        "server.conf": server_conf({**server_parameters(spec), **waits}),
        "server.pg_hba.conf": lines(hba_lines(spec)),
    }
    return Parts(containers, {f"config/{name}": text for name, text in texts.items()}, passwords)


EXPORT: Final = ComposeExport(parts)

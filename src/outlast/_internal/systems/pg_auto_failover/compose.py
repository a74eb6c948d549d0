"""Exports a pg_auto_failover cluster to Docker Compose. pg_autoctl runs each server and creates the standbys."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.clusters.export_coverage import PRIORITIES, ROLES, Coverage
from outlast._internal.monitoring.compose_export.parts import (
    CONFIG,
    DATA,
    POSTGRES_MAJOR,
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
from outlast._internal.postgres.servers.bootstrap import identifier, literal
from outlast._internal.postgres.servers.settings import POSTGRES_PORT
from outlast._internal.systems.pg_auto_failover import fast_forward_fix, keeper, settings

PASSWORDS: Final = {
    **SUPERUSER_PASSWORD,
    settings.REPLICATOR: "REPLICATION_PASSWORD",
    settings.MONITOR_USER: "NODE_PASSWORD",
}
_PROGRAMS: Final = f"/usr/lib/postgresql/{POSTGRES_MAJOR}/bin"


def parts(spec: ClusterSpec, roles: Mapping[str, str]) -> Parts:
    """Return the cluster's containers and configuration files.

    Args:
        roles: Maps each additional database role to the environment variable that holds its password.
    """
    passwords, data = {**PASSWORDS, **roles}, Path(DATA)
    of_monitor = {role: passwords[role] for role in (*SUPERUSER_PASSWORD, settings.MONITOR_USER)}
    of_nodes = {role: name for role, name in passwords.items() if role != settings.MONITOR_USER}
    health = f"CREATE ROLE {identifier(settings.HEALTH_USER)} LOGIN PASSWORD {literal(settings.HEALTH_USER)}"
    monitor, first = settings.monitor(spec), spec.primary().address
    monitor_words = ["sh", f"{CONFIG}/monitor.sh", *keeper.monitor_words(spec, data)]
    containers = {monitor.name: server(monitor, monitor_words, {POSTGRES_PORT: monitor.port}, passwords)}
    for node in spec.nodes:
        words = ["sh", f"{CONFIG}/keeper.sh", first, node.address, *keeper.node_words(spec, node, data)]
        containers[node.name] = server(node, words, {POSTGRES_PORT: node.port}, passwords)
    texts = {
        "passwords.sh": password_script(passwords),
        "create-cluster.sh": create_cluster_script(spec),
        "settings.sh": _settings_script(spec),
        **{name: script(name, __package__) for name in ("monitor.sh", "keeper.sh")},
        "monitor.sql": roles_sql(of_monitor),
        "monitor.conf": server_conf(settings.monitor_parameters(spec)) + settings.monitor_conf(spec),
        "monitor.pg_hba.conf": lines(settings.monitor_hba_lines(spec)),
        "server.sql": roles_sql(of_nodes, (health, *settings.rewind_grants()), spec),
        "server.conf": server_conf(settings.node_parameters(spec)),
        "server.pg_hba.conf": lines(settings.hba_lines(spec)),
        **{name: text % _PROGRAMS for name, text in fast_forward_fix.OURS.items()},
    }
    return Parts(
        containers,
        {f"config/{name}": text for name, text in texts.items()},
        passwords,
        ("pg-auto-failover-cli", f"postgresql-{POSTGRES_MAJOR}-auto-failover"),
        server_coverage(spec) | _coverage(spec),
    )


def _settings_script(spec: ClusterSpec) -> str:
    """Return a script that applies the settings for which ``pg_autoctl create`` has no option."""
    commands = [f"pg_autoctl config set {key} {value}" for key, value in keeper.time_out_words(spec)]
    if commands:
        commands.append("pg_autoctl reload")
    # The monitor raises number-sync-standbys to 1 when a third quorum member registers. Override that with the
    # cluster's own value.
    if len(settings.voters(spec)) > 2:
        commands.append(
            f"pg_autoctl set formation number-sync-standbys {settings.number_sync_standbys(spec)}"
        )
    return lines(["# keeper.sh runs this script once, after the node is initialized.", "set -eu", *commands])


def _coverage(spec: ClusterSpec) -> Coverage:
    held = (ROLES, PRIORITIES, "sync", "sync_strict", "sync_standbys", "profile", "pg_auto_failover")
    unmended = {"pg_auto_failover.mend_fast_forward": "the exported Compose project always applies this fix"}
    return Coverage(held, {} if settings.pace(spec)["mend_fast_forward"] else unmended)


EXPORT: Final = ComposeExport(parts, "monitor")

"""Streaming servers as containers, with Pgpool-II before them where the cluster has one."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast.clusters.exports import pgpool_conf
from outlast.config.cluster import ClusterSpec, NodeSpec
from outlast.plugins.compose.export.parts import (
    CONFIG,
    SUPERUSER_PASSWORD,
    Parts,
    lines,
    password_script,
    roles_sql,
    script,
    server,
    server_conf,
)
from outlast.plugins.pgpool import releases, settings
from outlast.plugins.postgres.servers.settings import POSTGRES_PORT, REPLICATOR, hba_lines, server_parameters

PASSWORDS: Final = {**SUPERUSER_PASSWORD, REPLICATOR: "REPLICATION_PASSWORD"}
PCP_PASSWORD: Final = {settings.PCP_USER: "PCP_PASSWORD"}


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
    waits = {} if spec.sync == "off" else {"synchronous_standby_names": "ANY 1 (*)"}
    texts = {
        "passwords.sh": password_script(passwords),
        **{name: script(name) for name in ("create-cluster.sh", "server.sh")},
        "server.sql": roles_sql(passwords, (), spec),
        "server.conf": server_conf({**server_parameters(spec), **waits}),
        "server.pg_hba.conf": lines(hba_lines(spec)),
    }
    balancer = next(iter(settings.balancers(spec)), None)
    if balancer is not None:
        ports = {settings.MAIN_PORT: balancer.port, settings.PCP_PORT: spec.ports.get(f"{balancer.name}/pcp")}
        containers[balancer.name] = server(
            balancer, ["sh", f"{CONFIG}/pgpool.sh", *names], ports, {**passwords, **PCP_PASSWORD}
        )
        own = {
            **dict.fromkeys(("socket_dir", "pcp_socket_dir", "wd_ipc_socket_dir"), "/tmp"),
            "pid_file_name": "/tmp/pgpool.pid",
            "failover_command": f"sh {CONFIG}/failover.sh %d %P {' '.join(map(_ranked, spec.nodes))}",
            "auto_failback": "on",  # a server that has come back, and streams, is led to again
            "auto_failback_interval": "5",
        }
        texts |= {
            "pgpool.conf": pgpool_conf(spec, own, releases.OLDEST),
            "pool_hba.conf": lines(
                [f"host all all {net} scram-sha-256" for net in (spec.subnet, "127.0.0.1/32")]
            ),
            **{name: script(name) for name in ("pgpool.sh", "failover.sh")},
        }
        passwords |= PCP_PASSWORD
    files = {f"config/{name}": text for name, text in texts.items()}
    return Parts(containers, files, passwords, ("pgpool2",) if balancer is not None else ())


def _ranked(node: NodeSpec) -> str:
    """Return a server as failover.sh takes it: NAME=PRIORITY, where 0 is never promoted."""
    priority = 1 if node.priority is None else node.priority
    return f"{node.name}={0 if node.role == 'read-only' else priority}"

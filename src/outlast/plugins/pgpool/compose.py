"""Pgpool-II as a container, in front of streaming servers."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast.config.cluster import ClusterSpec, NodeSpec
from outlast.plugins.compose.export.parts import (
    CONFIG,
    ComposeExport,
    Parts,
    lines,
    script,
    server,
)
from outlast.plugins.pgpool import releases, settings
from outlast.plugins.pgpool.export import pgpool_conf
from outlast.plugins.streaming import compose as streaming

PCP_PASSWORD: Final = {settings.PCP_USER: "PCP_PASSWORD"}


def parts(spec: ClusterSpec, roles: Mapping[str, str]) -> Parts:
    """Return what the cluster brings. roles: passwords of the database's own roles."""
    servers = streaming.parts(spec, roles)
    balancer = next(iter(settings.balancers(spec)), None)
    if balancer is None:
        return servers
    passwords = {**servers.passwords, **PCP_PASSWORD}
    ports = {settings.MAIN_PORT: balancer.port, settings.PCP_PORT: spec.ports.get(f"{balancer.name}/pcp")}
    command = ["sh", f"{CONFIG}/pgpool.sh", *(node.name for node in spec.nodes)]
    own = {
        **dict.fromkeys(("socket_dir", "pcp_socket_dir", "wd_ipc_socket_dir"), "/tmp"),
        "pid_file_name": "/tmp/pgpool.pid",
        "failover_command": f"sh {CONFIG}/failover.sh %d %P {' '.join(map(_ranked, spec.nodes))}",
        "auto_failback": "on",  # a server that has come back, and streams, is led to again
        "auto_failback_interval": "5",
    }
    texts = {
        "pgpool.conf": pgpool_conf(spec, own, releases.OLDEST),
        "pool_hba.conf": lines(
            [f"host all all {net} scram-sha-256" for net in (spec.subnet, "127.0.0.1/32")]
        ),
        **{name: script(name, __package__) for name in ("pgpool.sh", "failover.sh")},
    }
    return Parts(
        {**servers.containers, balancer.name: server(balancer, command, ports, passwords)},
        {**servers.files, **{f"config/{name}": text for name, text in texts.items()}},
        passwords,
        ("pgpool2",),
    )


def _ranked(node: NodeSpec) -> str:
    """Return a server as failover.sh takes it: NAME=PRIORITY, where 0 is never promoted."""
    priority = 1 if node.priority is None else node.priority
    return f"{node.name}={0 if node.role == 'read-only' else priority}"


EXPORT: Final = ComposeExport(parts, "pgpool")

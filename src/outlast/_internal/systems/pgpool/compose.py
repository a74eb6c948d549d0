"""Exports Pgpool-II as a Docker Compose service in front of streaming replication servers."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.clusters.export_coverage import Coverage
from outlast._internal.monitoring.compose_export.parts import (
    CONFIG,
    ComposeExport,
    Parts,
    lines,
    script,
    server,
)
from outlast._internal.systems.pgpool import releases, settings
from outlast._internal.systems.pgpool.export import (
    FAILOVER_SCRIPT,
    config_coverage,
    failover_command,
    pgpool_conf,
)
from outlast._internal.systems.streaming import compose as streaming

PCP_PASSWORD: Final = {settings.PCP_USER: "PCP_PASSWORD"}


def parts(spec: ClusterSpec, roles: Mapping[str, str]) -> Parts:
    """Return the cluster's containers and configuration files.

    Args:
        roles: The environment variable that holds the password of each additional database role.
    """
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
        "failover_command": failover_command(spec, CONFIG),
    }
    stated = settings.own_parameters(spec)
    gaps = {
        f"pgpool.{name}": "the exported Compose project sets this parameter itself"
        for name in own
        if name in stated
    }
    # auto_failback reattaches a standby once it is streaming again.
    failback = {"auto_failback": "on", "auto_failback_interval": "5"}
    own |= {name: value for name, value in failback.items() if name not in stated}
    texts = {
        "pgpool.conf": pgpool_conf(spec, own, releases.OLDEST),
        "pool_hba.conf": lines(
            [f"host all all {net} scram-sha-256" for net in (spec.subnet, "127.0.0.1/32")]
        ),
        **{name: script(name, __package__) for name in ("pgpool.sh", FAILOVER_SCRIPT)},
    }
    return Parts(
        {**servers.containers, balancer.name: server(balancer, command, ports, passwords)},
        {**servers.files, **{f"config/{name}": text for name, text in texts.items()}},
        passwords,
        ("pgpool2",),
        servers.coverage | config_coverage(spec) | Coverage(gaps=gaps),
    )


EXPORT: Final = ComposeExport(parts, "pgpool")

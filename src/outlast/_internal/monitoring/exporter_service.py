"""Starts Outlast's exporter, with its own database role, and Debian's postgres_exporter on the same host."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import ClusterError
from outlast._internal.lab.hosts.base import Host, Program
from outlast._internal.lab.interfaces import credentials
from outlast._internal.lab.interfaces.base import Cluster, HasPrimary, HasServers
from outlast._internal.lab.interfaces.programs import missing
from outlast._internal.lab.interfaces.wait import wait_for_successor
from outlast._internal.monitoring import postgres_exporter
from outlast._internal.monitoring.exporter import config
from outlast._internal.monitoring.exporter.config import ExporterConfig, ExporterTarget
from outlast._internal.monitoring.system_monitoring import monitoring_of
from outlast._internal.postgres.servers.bootstrap import literal
from outlast._internal.postgres.servers.scram import verifier
from outlast._internal.postgres.servers.seed import POSTGRES_UID
from outlast._internal.postgres.servers.settings import POSTGRES_PORT
from outlast._internal.results.history.live import POINTER

PORT: Final = config.PORT
PROCESS: Final = "exporter"
LOG: Final = "log/exporter.log"
ROLE: Final = "outlast_monitor"
"""The exporters' database role. It is a member of pg_monitor, which can read statistics but not change data."""
_PRIMARY_S: Final = 10.0


async def start(cluster: Cluster, host: Host, running: set[str]) -> None:
    """Start the exporters that are not running.

    With PostgreSQL, the first start creates the database role, and raises ClusterError if there is no primary.
    """
    spec = cluster.spec
    has_servers = isinstance(cluster, HasServers) and spec.traits.has_servers
    told = config_for(spec, cluster.lab.name, host.address, host.folder / credentials.PASSFILE)
    if not (host.folder / credentials.PASSFILE).exists():
        password = await _make_role(cluster) if has_servers else ""
        lines = [f"*:*:*:{ROLE}:{password}"]
        lines += [f"*:*:*:{user}:{cluster.credentials.password(user)}" for user in told.probe_users]
        await host.put(credentials.PASSFILE, "".join(f"{line}\n" for line in lines).encode())
        await host.put(postgres_exporter.PASSWORD_FILE, password.encode())
        # Create the empty file through which the exporter finds the current run. A run writes the path of its
        # directory into this file, but only if the file already exists.
        await host.put(POINTER, b"")
    if PROCESS not in running:
        path = await host.put(config.FILE, told.to_json())
        argv = ["outlast._internal.monitoring.exporter.main:main", str(path)]
        await host.spawn(Program(PROCESS, argv, LOG, uid=POSTGRES_UID, module=True))
    if missing(postgres_exporter.PROGRAM, image=spec.image) is None:
        await postgres_exporter.start_all(host, told, running)
        if postgres_exporter.PROCESS not in running:
            await postgres_exporter.wait_until_listening(cluster.lab, host, told)


def config_for(spec: ClusterSpec, lab: str, address: str, passfile: Path) -> ExporterConfig:
    """Return the configuration of a cluster's exporter.

    Args:
        address: The address on which the exporter listens.
        passfile: The libpq password file that the exporter uses.
    """
    common = ExporterConfig(
        lab=lab,
        system=spec.system,
        scope=spec.name,
        address=address,
        port=PORT,
        nodes=tuple(ExporterTarget(node.name, node.address, POSTGRES_PORT) for node in spec.nodes)
        if spec.traits.has_servers
        else (),
        candidates=tuple(node.name for node in spec.nodes if node.role != "read-only" and node.priority != 0),
        dcs=(),
        monitor=None,
        monitor_database="",
        monitor_user="",
        balancer=None,
        balancer_user=spec.user,
        database=spec.database,
        user=ROLE,
        passfile=str(passfile),
        sync=spec.sync,
    )
    return monitoring_of(spec).exporter_config(spec, common)


async def _make_role(cluster: Cluster) -> str:
    """Create the exporters' role on the primary and return its password."""
    known = credentials.load(cluster.lab.folder)
    password = credentials.generate(cluster.lab.folder, [*known.passwords, ROLE]).password(ROLE)
    if not (isinstance(cluster, HasPrimary) and isinstance(cluster, HasServers)):
        raise ClusterError("cannot create the exporter's database role: the cluster has no primary")
    # On a busy machine, a single probe can miss the primary.
    primary = await wait_for_successor(cluster.primary, old="", timeout_s=_PRIMARY_S, role="primary")
    connection = await cluster.connect(primary, timeout_s=10.0)
    try:
        there = await connection.execute("SELECT 1 FROM pg_roles WHERE rolname = %s", (ROLE,))
        if await there.fetchone() is None:
            await connection.execute(f"CREATE ROLE {ROLE} LOGIN IN ROLE pg_monitor".encode())
        # ALTER ROLE does not accept bind parameters.
        await connection.execute(f"ALTER ROLE {ROLE} PASSWORD {literal(verifier(password))}".encode())
    finally:
        await connection.close()
    return password

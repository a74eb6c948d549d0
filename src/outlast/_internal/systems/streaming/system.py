"""Deploys plain streaming replication: a primary and its standbys, all copied from one seed data directory."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.lab.interfaces import credentials
from outlast._internal.lab.interfaces.base import Progress
from outlast._internal.lab.interfaces.on_demand import on_demand
from outlast._internal.lab.interfaces.system import no_watchdog, publish
from outlast._internal.lab.interfaces.wait import wait_for, wait_until_ready
from outlast._internal.postgres.builds.chosen import postgres_of
from outlast._internal.postgres.servers import standby_server
from outlast._internal.postgres.servers.bootstrap import make_data, not_streaming
from outlast._internal.postgres.servers.parameter_check import refused_parameters
from outlast._internal.postgres.servers.seed import SUPERUSER
from outlast._internal.postgres.servers.settings import POSTGRES_PORT, REPLICATOR
from outlast._internal.postgres.system import PostgresSystem, ProgramDefaults
from outlast._internal.systems.streaming import settings
from outlast._internal.systems.streaming.cluster import StreamingCluster
from outlast._internal.systems.streaming.leadership import Record
from outlast._internal.systems.streaming.replication import ReplicationCluster

PRIMARY_TIMEOUT_S: Final = 120.0
REPLICA_TIMEOUT_S: Final = 90.0


class StreamingSystem(PostgresSystem[StreamingCluster]):
    """PostgreSQL streaming replication without a cluster manager. A subclass may set another ``cluster_type``."""

    name = "streaming"
    cluster_type = StreamingCluster
    rendered_programs = on_demand(".defaults:rendered")
    failure_catalog = on_demand(".assessment:StreamingFailures")
    remedy_catalog = on_demand(".assessment:StreamingRemedies")
    compose = on_demand(".compose:EXPORT")

    def program_defaults(self) -> ProgramDefaults:
        """Return PostgreSQL's own defaults, including the 60 s replication timeouts that labs normally shorten."""
        defaults = super().program_defaults()
        for name in ("wal_sender_timeout", "wal_receiver_timeout"):
            defaults["postgresql", "parameters", name] = ("60s", "PostgreSQL's default")
        return defaults

    def illegal(self, spec: ClusterSpec) -> str | None:
        """Return why ``spec`` is invalid on any machine, or None if it is valid."""
        return no_watchdog(spec) or self._refused_standby_names(spec) or refused_parameters(spec)

    def unavailable_reason(self, spec: ClusterSpec) -> str | None:
        """Return why this machine cannot run ``spec``, or None if it can."""
        try:
            postgres_of(spec)
        except UnavailableError as error:
            return error.message
        return self.illegal(spec)

    def ports(self, spec: ClusterSpec) -> Mapping[str, int]:
        """Return the ports to publish, by name. Each value is the port on the node's own host."""
        return {node.name: POSTGRES_PORT for node in spec.nodes}

    async def deploy(self, lab: Lab, spec: ClusterSpec, progress: Progress) -> StreamingCluster:
        """Deploy the cluster in a new lab, and return once its primary accepts writes."""
        cluster = self.cluster_type(lab, spec, credentials.generate(lab.folder, users(spec)))
        await start_servers(cluster, progress, ports=self.ports(spec))
        return cluster

    async def complete(self, cluster: StreamingCluster, progress: Progress) -> None:
        """Wait until every standby is streaming and, with synchronous replication, one of them is synchronous."""
        await wait_until_ready(cluster, REPLICA_TIMEOUT_S)


def users(spec: ClusterSpec) -> tuple[str, ...]:
    """Return the database roles to create."""
    return (SUPERUSER, REPLICATOR, spec.user)


async def start_servers(
    cluster: ReplicationCluster,
    progress: Progress,
    preload: Sequence[str] = (),
    ports: Mapping[str, int] | None = None,
) -> None:
    """Create the hosts and the data directories, record which node is the primary, and start all servers.

    Args:
        preload: The Python modules that programs on the hosts will need.
        ports: The ports that the nodes publish. The default is each node's PostgreSQL port.

    Raises:
        ClusterError: A server does not start, or a standby does not stream.
    """
    lab, spec = cluster.lab, cluster.spec
    progress("starting PostgreSQL")
    primary = spec.primary()
    waits_for = settings.eligible(spec, primary.name) if spec.sync != "off" else ()
    cluster.leadership.write(Record(primary.name, 1, waits_for))
    for node in spec.nodes:
        await cluster.make_host(node)
    configs = {node.name: cluster.server_config(node.name) for node in spec.nodes}
    servers = {name: config.server for name, config in configs.items()}
    await asyncio.gather(
        _switch_on(cluster, preload, ports or SYSTEM.ports(spec)),
        make_data(lab, spec, cluster.credentials, servers, PRIMARY_TIMEOUT_S),
    )
    others = [name for name in configs if name != primary.name]
    await standby_server.configure(configs[primary.name], None)
    await servers[primary.name].start(PRIMARY_TIMEOUT_S)
    connection = await cluster.connect(primary.name, timeout_s=10.0)
    async with connection:
        for name in others:
            slot = standby_server.slot_name(name)
            await connection.execute("SELECT pg_create_physical_replication_slot(%s, true)", (slot,))
            await standby_server.configure(configs[name], primary.address)
        await asyncio.gather(*(servers[name].start(REPLICA_TIMEOUT_S) for name in others))
        await wait_for(
            lambda: not_streaming(connection, others), REPLICA_TIMEOUT_S, "the standbys to start streaming"
        )


async def _switch_on(cluster: ReplicationCluster, preload: Sequence[str], ports: Mapping[str, int]) -> None:
    if preload:
        await cluster.lab.preload(preload)
    for node in cluster.spec.nodes:
        await cluster.lab.hosts[node.name].power_on()
        await publish(cluster.lab, cluster.spec, ports, node)


SYSTEM: Final = StreamingSystem()

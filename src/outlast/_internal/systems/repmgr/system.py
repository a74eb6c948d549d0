"""Deploys a repmgr cluster.

Every node gets a copy of one pre-initialized data directory, so no standby needs to be cloned. The primary
registers first. Then the standbys start streaming and register, the witness follows, and repmgrd starts on every
member.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Final

import psycopg

from outlast import sdk
from outlast._internal.systems.repmgr import settings
from outlast._internal.systems.repmgr.cluster import RepmgrCluster
from outlast._internal.systems.repmgr.member import RepmgrMember
from outlast._internal.systems.repmgr.tuning import KNOB
from outlast._internal.systems.repmgr.weaknesses import WEAKNESSES
from outlast.plugins.postgres import sdk as pg

TIMEOUT_S: Final = 90.0


class RepmgrSystem(pg.PostgresSystem[RepmgrCluster]):
    """PostgreSQL managed by repmgr, with automatic failover by repmgrd."""

    name = "repmgr"
    cluster_type = RepmgrCluster
    knob = KNOB
    weaknesses = WEAKNESSES
    needs_extension = True
    manager_starts_server = False
    rendered_programs = sdk.on_demand(".defaults:rendered")
    failure_catalog = sdk.on_demand(".assessment:RepmgrFailures")
    remedy_catalog = sdk.on_demand(".assessment:RepmgrRemedies")
    replication_mode = sdk.on_demand(".assessment:replication_mode")
    deployed_cluster = sdk.on_demand(".deployed:DeployedRepmgr")

    def timing_settings(self, spec: sdk.ClusterSpec) -> Mapping[tuple[str, ...], str]:
        """Return how often repmgrd checks the primary, and how it retries."""
        return {
            ("repmgr", key): str(value) if key == "reconnect_attempts" else f"{value} s"
            for key, value in settings.timing(spec).items()
        }

    def illegal(self, spec: sdk.ClusterSpec) -> str | None:
        """Return why the specification is invalid on any machine, or None."""
        return settings.illegal(spec) or pg.refused_parameters(spec, settings.find)

    def unavailable_reason(self, spec: sdk.ClusterSpec) -> str | None:
        """Return why this machine cannot run ``spec``, or None if it can."""
        try:
            self.postgres(spec)
        except sdk.UnavailableError as error:
            return f"{error.message} ({error.hint})"
        return self.illegal(spec)

    def server_build(self, spec: sdk.ClusterSpec) -> str:
        """Return the key in ``bin`` that selects the PostgreSQL server.

        A ``repmgr`` entry takes precedence, because a repmgr build is part of a PostgreSQL installation.
        """
        return "repmgr" if "repmgr" in spec.bin else super().server_build(spec)

    def ports(self, spec: sdk.ClusterSpec) -> Mapping[str, int]:
        """Return the port to publish for each member."""
        members: tuple[settings.Member, ...] = (*spec.nodes, *settings.witnesses(spec))
        return {member.name: pg.POSTGRES_PORT for member in members}

    async def deploy(self, lab: sdk.Lab, spec: sdk.ClusterSpec, progress: sdk.Progress) -> RepmgrCluster:
        """Deploy the cluster in a new lab, and return once its primary accepts writes."""
        users = (pg.SUPERUSER, pg.REPLICATOR, settings.USER, spec.user)
        cluster = RepmgrCluster(lab, spec, sdk.credentials.generate(lab.folder, users))
        progress("starting PostgreSQL")
        for node in spec.nodes:
            await cluster.join_host(node)
        servers = {node.name: cluster.member(node.name).server for node in spec.nodes}
        await pg.make_data(lab, spec, cluster.credentials, servers, TIMEOUT_S, roles=_own_database(cluster))
        primary = await _configured(cluster, spec.primary().name)
        await primary.start_server()
        await primary.run("primary", "register")
        await asyncio.gather(*(_add_standby(cluster, node) for node in spec.nodes if node.role != "primary"))
        return cluster

    async def complete(self, cluster: RepmgrCluster, progress: sdk.Progress) -> None:
        """Add the witness, start repmgrd on every member and wait until all are healthy."""
        for witness in settings.witnesses(cluster.spec):
            progress(f"starting {witness.name}")
            await _add_witness(cluster, witness)
        names = list(self.ports(cluster.spec))
        await asyncio.gather(*(cluster.member(name).start_daemon() for name in names))

        async def missing() -> str:
            return (await cluster.view()).missing

        await sdk.wait_for_with_logs(missing, TIMEOUT_S, "the cluster to become healthy", cluster, names)

    def postgres(self, spec: sdk.ClusterSpec) -> pg.PostgresInstall:
        """Return a PostgreSQL installation that has repmgr."""
        return settings.find(spec.version, pg.postgres_origin(spec))

    async def reported_versions(self, cluster: RepmgrCluster) -> Mapping[str, str]:
        """Return the versions of the cluster's programs, including repmgr."""
        own = await sdk.printed_version("repmgr", cluster.spec, "repmgr")
        return {**await super().reported_versions(cluster), **own}


def _own_database(cluster: RepmgrCluster) -> list[str]:
    """Return the statements that create repmgr's role and database."""
    return [
        f"CREATE ROLE {settings.USER} SUPERUSER LOGIN {pg.password(cluster.credentials, settings.USER)}",
        f"CREATE DATABASE {settings.DATABASE} OWNER {settings.USER}",
    ]


async def _configured(cluster: RepmgrCluster, name: str) -> RepmgrMember:
    member, spec = cluster.member(name), cluster.spec
    hba = [*pg.hba_lines(spec), f"host replication {settings.USER} {spec.subnet} scram-sha-256"]
    await member.server.configure({"include": f"../{settings.SERVER_CONF}"}, hba)
    return member


async def _add_standby(cluster: RepmgrCluster, node: sdk.NodeSpec) -> None:
    primary, slot = cluster.spec.primary(), settings.slot_name(cluster.spec, node)
    standby = await _configured(cluster, node.name)
    await standby.server.become_standby_of(primary.address, pg.REPLICATOR, slot)
    async with await cluster.connect(primary.name, timeout_s=TIMEOUT_S) as connection:
        await connection.execute("SELECT pg_create_physical_replication_slot(%s, true)", (slot,))
        await standby.start_server()
        await sdk.wait_for(
            lambda: pg.not_streaming(connection, [node.name]), TIMEOUT_S, f"{node.name} to start streaming"
        )
    await _wait_for_primary_record(cluster, node.name)
    await standby.run("standby", "register", "--wait-sync")


async def _wait_for_primary_record(cluster: RepmgrCluster, standby: str) -> None:
    """Wait until a standby has replayed the primary's registration, by which its own registration finds the primary."""

    async def missing() -> str:
        try:
            async with await cluster.connect(
                standby, database=settings.DATABASE, timeout_s=TIMEOUT_S
            ) as connection:
                rows = await pg.fetch_within(connection, "SELECT node_id FROM repmgr.nodes", TIMEOUT_S)
        except psycopg.Error as error:  # the database and the extension have to be replayed too
            return str(error)
        return "" if rows else "repmgr.nodes is empty"

    await sdk.wait_for(missing, TIMEOUT_S, f"{standby} to replay the primary's registration")


async def _add_witness(cluster: RepmgrCluster, witness: sdk.ServiceSpec) -> None:
    """Create, start and register the witness.

    Unlike the nodes, it does not get a copy of their pre-initialized data directory, because repmgr rejects a
    witness that has the cluster's system identifier.
    """
    lab, spec = cluster.lab, cluster.spec
    host = await lab.add_host(witness.name, witness.address)
    await host.put(sdk.credentials.PASSFILE, cluster.credentials.passfile.read_bytes())
    for path, content in settings.files(spec, witness).items():
        await host.put(path, content)
    await sdk.publish(lab, spec, SYSTEM.ports(spec), witness)
    statements = [
        f"ALTER ROLE {pg.SUPERUSER} {pg.password(cluster.credentials, pg.SUPERUSER)}",
        *_own_database(cluster),
    ]
    await pg.make_witness_data(lab, spec, cluster.member(witness.name).server, statements, TIMEOUT_S)
    member = await _configured(cluster, witness.name)
    await member.start_server()
    await member.run("witness", "register", "-d", settings.conninfo(spec.primary().address))


class WitnessService(sdk.SystemService):
    """A repmgr witness server, which helps to decide whether to fail over, and holds none of the cluster's data."""

    kind = "witness"
    role = sdk.Role.MONITOR
    owner = "repmgr"


SYSTEM: Final = RepmgrSystem()

"""Deploys pg_auto_failover by running pg_autoctl on data directories that Outlast has prepared.

The monitor starts first. Then the first node registers, the other nodes register and start streaming, and
finally the synchronous mode is set.

All data directories are copies of one pre-initialized directory, the seed. pg_autoctl therefore sees that a
standby's data belongs to the primary's cluster, and skips the base backup, which would wait minutes for a
spread checkpoint.
"""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec, ServiceSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.hosts.agent import exit_watch
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.lab.interfaces import credentials
from outlast._internal.lab.interfaces.base import Progress, Role
from outlast._internal.lab.interfaces.builds import printed_version, program_of
from outlast._internal.lab.interfaces.on_demand import on_demand
from outlast._internal.lab.interfaces.service import SystemService
from outlast._internal.lab.interfaces.system import publish
from outlast._internal.lab.interfaces.wait import wait_for_with_logs
from outlast._internal.postgres.builds.chosen import postgres_origin
from outlast._internal.postgres.builds.install import PostgresInstall
from outlast._internal.postgres.servers.bootstrap import identifier, literal, make_data, password, the_seed
from outlast._internal.postgres.servers.parameter_check import refused_parameters
from outlast._internal.postgres.servers.seed import SUPERUSER, copy_seed, run_single_user
from outlast._internal.postgres.servers.server import PostgresServer, postmaster_pids
from outlast._internal.postgres.servers.settings import POSTGRES_PORT, REPLICATOR
from outlast._internal.postgres.system import PostgresSystem, ProgramDefaults
from outlast._internal.systems.pg_auto_failover import keeper, settings
from outlast._internal.systems.pg_auto_failover.cluster import PgAutoFailoverCluster
from outlast._internal.systems.pg_auto_failover.section import PG_AUTO_FAILOVER
from outlast._internal.systems.pg_auto_failover.tuning import KNOB
from outlast._internal.systems.pg_auto_failover.weaknesses import WEAKNESSES


@dataclass(frozen=True, slots=True)
class KeeperTimeouts:
    """The timeout of each phase of a deployment."""

    monitor_s: float = 60.0
    primary_s: float = 120.0
    replica_s: float = 120.0
    settings_s: float = 60.0


TIMEOUTS: Final = KeeperTimeouts()


class PgAutoFailoverSystem(PostgresSystem[PgAutoFailoverCluster]):
    """PostgreSQL managed by pg_auto_failover, with a monitor node."""

    name = "pg_auto_failover"
    cluster_type = PgAutoFailoverCluster
    fails_over_slowly = True
    knob = KNOB
    weaknesses = WEAKNESSES
    other_builds = ("pg_autoctl",)
    needs_extension = True
    target_needs: Mapping[str, str] = {"monitor": "a cluster with a monitor (--system pg_auto_failover)"}
    rendered_programs = on_demand(".defaults:rendered")
    failure_catalog = on_demand(".assessment:KeeperFailures")
    remedy_catalog = on_demand(".assessment:KeeperRemedies")
    replication_mode = on_demand(".assessment:replication_mode")
    deployed_cluster = on_demand(".deployed:DeployedAutoFailover")
    compose = on_demand(".compose:EXPORT")
    monitoring = on_demand(".monitoring:MONITORING")

    def __init__(self, timeouts: KeeperTimeouts = TIMEOUTS) -> None:
        self._timeouts = timeouts

    def timing_settings(self, spec: ClusterSpec) -> Mapping[tuple[str, ...], str]:
        """Return the monitor's main timeouts that affect the failover time."""
        keys = ("health_check_period", "node_considered_unhealthy_timeout", "primary_demote_timeout")
        return {("pg_auto_failover", key): f"{settings.pace(spec)[key] / 1000:g} s" for key in keys}

    def spec_without_workarounds(self, spec: ClusterSpec) -> ClusterSpec:
        # imported here because only assessments need it
        from outlast._internal.postgres.remedies import with_settings

        stated = PG_AUTO_FAILOVER.of(spec).get("mend_fast_forward", 0)
        return with_settings(spec, {"pg_auto_failover.mend_fast_forward": stated})

    def program_defaults(self) -> ProgramDefaults:
        """Return the defaults that apply outside a lab. pg_auto_failover replicates synchronously by default."""
        return {**super().program_defaults(), ("sync",): ("on", "pg_auto_failover's default")}

    def illegal(self, spec: ClusterSpec) -> str | None:
        """Return why ``spec`` is invalid, or None if it is valid."""
        return (
            settings.illegal(spec)
            or self._refused_standby_names(spec)
            or refused_parameters(spec, keeper.find)
        )

    def unavailable_reason(self, spec: ClusterSpec) -> str | None:
        """Return why this machine cannot run ``spec``, or None if it can."""
        try:
            program_of(spec, keeper.PROCESS)
            self.postgres(spec)
        except UnavailableError as error:
            return f"{error.message} ({error.hint})"
        return self.illegal(spec)

    def ports(self, spec: ClusterSpec) -> Mapping[str, int]:
        """Return the port that each node and the monitor listen on, by name, so that the lab can publish it."""
        names = [*(node.name for node in spec.nodes), settings.monitor(spec).name]
        return dict.fromkeys(names, POSTGRES_PORT)

    async def deploy(self, lab: Lab, spec: ClusterSpec, progress: Progress) -> PgAutoFailoverCluster:
        """Deploy the cluster in a new lab, and return once its first node accepts writes."""
        install = self.postgres(spec)
        users = (SUPERUSER, REPLICATOR, settings.REPLICATOR, settings.MONITOR_USER, spec.user)
        passwords = credentials.generate(lab.folder, users)
        cluster = PgAutoFailoverCluster(lab, spec, passwords)
        progress("starting the monitor and the first server")
        watcher = settings.monitor(spec)
        members: tuple[NodeSpec | ServiceSpec, ...] = (*spec.nodes, watcher)
        for member in members:
            host = await lab.add_host(member.name, member.address)
            await host.put(credentials.PASSFILE, passwords.passfile.read_bytes())
            await publish(lab, spec, self.ports(spec), member)
        for node in spec.nodes:
            await lab.hosts[node.name].put(settings.NODE_CONF, settings.node_conf(node).encode())
        await the_seed(lab, spec, install)
        await asyncio.gather(self._start_monitor(cluster, install), self._make_data(cluster, install))
        first = spec.primary()
        await self._register(cluster, first.name)
        await wait_for_with_logs(
            lambda: self._writable(cluster, first.name, progress),
            self._timeouts.primary_s,
            f"pg_autoctl to initialize {first.name} as the primary",
            cluster,
            [first.name, watcher.name],
        )
        return cluster

    async def complete(self, cluster: PgAutoFailoverCluster, progress: Progress) -> None:
        """Register the standbys, highest priority first, then apply the timeouts and the synchronous mode."""
        spec = cluster.spec
        others = [node for node in spec.nodes if node is not spec.primary()]
        progress("waiting for the standbys to join")
        names = [node.name for node in spec.nodes]
        monitor = cluster.monitor.name
        for node in sorted(others, key=settings.priority, reverse=True):
            await self._register(cluster, node.name)
        await wait_for_with_logs(
            lambda: self._missing(cluster, progress),
            self._timeouts.replica_s,
            "the cluster to become healthy",
            cluster,
            [*names, monitor],
        )
        await asyncio.gather(*(keeper.set_time_outs(spec, cluster.lab.hosts[name]) for name in names))
        await cluster.set_sync()
        await wait_for_with_logs(
            lambda: self._missing(cluster, progress),
            self._timeouts.settings_s,
            "the primary to apply its settings",
            cluster,
            [spec.primary().name],
        )
        cluster.joining.close()
        host = cluster.lab.hosts[monitor]
        await host.put(settings.MONITOR_CONF, settings.monitor_conf(spec).encode())
        await host.signal(signal.SIGHUP, pids=await postmaster_pids(host, host.folder / "data"))

    async def _start_monitor(self, cluster: PgAutoFailoverCluster, install: PostgresInstall) -> None:
        spec, lab = cluster.spec, cluster.lab
        host = lab.hosts[cluster.monitor.name]
        server = PostgresServer(host, install)
        await copy_seed(lab, await the_seed(lab, spec, install), server.data)
        statements = [
            f"ALTER ROLE {SUPERUSER} {password(cluster.credentials, SUPERUSER)}",
            f"CREATE ROLE {identifier(settings.MONITOR_USER)} LOGIN "
            f"{password(cluster.credentials, settings.MONITOR_USER)}",
        ]
        await run_single_user(lab, install, server.data, statements, self._timeouts.monitor_s)
        await server.configure(settings.monitor_parameters(spec), settings.monitor_hba_lines(spec))
        await host.put(settings.MONITOR_CONF, settings.monitor_conf(spec, settings.BRING_UP).encode())
        await keeper.start(spec, host, keeper.monitor_words(spec, host.folder / "data"))

        async def silent() -> str:
            return "the monitor is not responding" if await cluster.rows() is None else ""

        await wait_for_with_logs(
            silent,
            self._timeouts.monitor_s,
            f"the monitor {host.name} to accept connections",
            cluster,
            [host.name],
        )

    async def _make_data(self, cluster: PgAutoFailoverCluster, install: PostgresInstall) -> None:
        spec, lab = cluster.spec, cluster.lab
        servers: Mapping[str, PostgresServer] = {
            node.name: PostgresServer(lab.hosts[node.name], install) for node in spec.nodes
        }
        roles = [
            f"CREATE ROLE {settings.REPLICATOR} REPLICATION LOGIN "
            f"{password(cluster.credentials, settings.REPLICATOR)}",
            f"CREATE ROLE {settings.HEALTH_USER} LOGIN PASSWORD {literal(settings.HEALTH_USER)}",
            *settings.rewind_grants(),
        ]
        await make_data(lab, spec, cluster.credentials, servers, self._timeouts.primary_s, roles=roles)
        for server in servers.values():
            await server.configure(settings.node_parameters(spec), settings.hba_lines(spec))

    async def _register(self, cluster: PgAutoFailoverCluster, name: str) -> None:
        await self._create(cluster, name)
        cluster.joining.enter_context(exit_watch.restartable(cluster.lab.hosts[name], keeper.PROCESS))
        cluster.may_restart.add(name)

    async def _create(self, cluster: PgAutoFailoverCluster, name: str) -> None:
        node = next(node for node in cluster.spec.nodes if node.name == name)
        host = cluster.lab.hosts[name]
        await keeper.start(cluster.spec, host, keeper.node_words(cluster.spec, node, host.folder / "data"))

    async def _restart_exited(self, cluster: PgAutoFailoverCluster, progress: Progress) -> None:
        """Restart a new node's pg_autoctl if it has exited, as its systemd unit would. A second exit is an error.

        This is needed because ``pg_autoctl create --run`` of version 2.0 exits if its first connection to the
        monitor times out.
        """
        for name in sorted(cluster.may_restart):
            if await cluster.process_ids(name, keeper.PROCESS) or (rows := await cluster.rows()) is None:
                continue
            progress(f"pg_autoctl on {name} exited while joining the cluster; restarting it")
            cluster.may_restart.remove(name)
            if any(row.name == name for row in rows):
                await cluster.start_node(name)
            else:
                await self._create(cluster, name)

    async def _writable(self, cluster: PgAutoFailoverCluster, name: str, progress: Progress) -> str:
        await self._restart_exited(cluster, progress)
        rows = {row.name: row for row in await cluster.rows() or ()}
        if name not in rows or rows[name].state != "single":
            return f"the monitor reports state {rows[name].state if name in rows else 'unknown'}"
        return "" if await cluster.primary() == name else "the node does not accept writes"

    async def _missing(self, cluster: PgAutoFailoverCluster, progress: Progress) -> str:
        await self._restart_exited(cluster, progress)
        return (await cluster.view()).missing

    def postgres(self, spec: ClusterSpec) -> PostgresInstall:
        """Return a PostgreSQL installation that has the pg_auto_failover extension."""
        return keeper.find(spec.version, postgres_origin(spec))

    async def reported_versions(self, cluster: PgAutoFailoverCluster) -> Mapping[str, str]:
        """Return the versions of the cluster's programs, including pg_auto_failover."""
        own = await printed_version("pg_auto_failover", cluster.spec, "pg_autoctl")
        return {**await super().reported_versions(cluster), **own}


class MonitorService(SystemService):
    """The monitor, which assigns the state of every node."""

    kind = "monitor"
    role = Role.MONITOR
    owner = "pg_auto_failover"


SYSTEM: Final = PgAutoFailoverSystem()

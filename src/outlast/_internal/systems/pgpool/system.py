"""Deploys streaming replication servers with one or more Pgpool-II instances in front of them."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from functools import partial
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.drill import WATCHDOG_LEADER, WATCHDOG_STANDBY
from outlast._internal.base.config.stored import stored_cluster
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.base import Host, Lab
from outlast._internal.lab.interfaces import credentials, http
from outlast._internal.lab.interfaces.base import Progress, Role
from outlast._internal.lab.interfaces.builds import printed_version
from outlast._internal.lab.interfaces.on_demand import on_demand
from outlast._internal.lab.interfaces.programs import missing
from outlast._internal.lab.interfaces.service import SystemService
from outlast._internal.lab.interfaces.startup import SkippedStep
from outlast._internal.lab.interfaces.system import publish
from outlast._internal.lab.interfaces.wait import wait_for_with_logs, wait_until_ready
from outlast._internal.postgres.servers.parameter_check import refused_parameters
from outlast._internal.postgres.servers.settings import text
from outlast._internal.postgres.system import PostgresSystem, ProgramDefaults
from outlast._internal.systems.pgpool import lease, recovery, settings
from outlast._internal.systems.pgpool.balancers import entrance
from outlast._internal.systems.pgpool.cluster import PgpoolCluster
from outlast._internal.systems.pgpool.refusals import refusals
from outlast._internal.systems.pgpool.releases import broken_life_check
from outlast._internal.systems.pgpool.rest import program as rest
from outlast._internal.systems.pgpool.section import PGPOOL
from outlast._internal.systems.pgpool.servers import BALANCER_AGENT, NODE_AGENT
from outlast._internal.systems.pgpool.tuning import KNOB
from outlast._internal.systems.streaming.cluster import StreamingCluster
from outlast._internal.systems.streaming.replication import ReplicationCluster
from outlast._internal.systems.streaming.system import StreamingSystem, start_servers, users

WHOLE_TIMEOUT_S: Final = 90.0
REST_TIMEOUT_S: Final = 30.0
ANSWER_TIMEOUT_S: Final = 2.0
SQL_TIMEOUT_S: Final = 30.0
TOOLS: Final = ("pgpool", "pcp_node_info", "pcp_attach_node")


class PgpoolSystem(PostgresSystem[ReplicationCluster]):
    """PostgreSQL behind Pgpool-II, which balances reads and handles failover.

    If Pgpool-II is not installed, only the servers are started.
    """

    name = "pgpool"
    cluster_type = ReplicationCluster
    knob = KNOB
    other_builds = ("pgpool",)
    target_needs: Mapping[str, str] = dict.fromkeys(
        (WATCHDOG_LEADER, WATCHDOG_STANDBY), "a cluster with a Pgpool-II watchdog (--system pgpool-watchdog)"
    )
    rendered_programs = on_demand(".defaults:rendered")
    failure_catalog = on_demand(".assessment:PgpoolFailures")
    remedy_catalog = on_demand(".assessment:PgpoolRemedies")
    deployed_cluster = on_demand(".deployed:DeployedPgpool")
    config_files = on_demand(".export:config_files")
    config_coverage = on_demand(".export:config_coverage")
    compose = on_demand(".compose:EXPORT")
    monitoring = on_demand(".monitoring:MONITORING")

    def timing_settings(self, spec: ClusterSpec) -> Mapping[tuple[str, ...], str]:
        """Return the settings of the health check."""
        pace = settings.pace(spec)
        return {
            ("pgpool", "health_check_period"): f"{pace.period_s} s",
            ("pgpool", "health_check_timeout"): f"{pace.timeout_s} s",
            ("pgpool", "health_check_max_retries"): str(pace.retries),
            ("pgpool", "health_check_retry_delay"): f"{pace.delay_s} s",
        }

    def program_defaults(self) -> ProgramDefaults:
        """Return the defaults of the streaming replication system, because the PostgreSQL servers are the same."""
        return StreamingSystem().program_defaults()

    def illegal(self, spec: ClusterSpec) -> str | None:
        """Return why ``spec`` is invalid, or None if it is valid."""
        if not settings.balancers(spec):
            return "a pgpool cluster requires a service with kind: pgpool"
        if not spec.image and "pgpool" not in spec.bin:
            own = settings.own_parameters(spec)
            # Skip use_watchdog, which Pgpool-II rejects without the other watchdog settings.
            own.pop("use_watchdog", None)
            for name, reason in refusals(own).items():
                return f"pgpool.{name}: {reason}"
        if PGPOOL.of(spec).get(settings.REST_AUTH, "token") not in ("token", "local"):
            return f"pgpool.{settings.REST_AUTH} must be token or local"
        if spec.watchdog:
            return (
                "watchdog=on applies only to Patroni; set watchdog=off, and use the pgpool-watchdog preset for "
                "Pgpool-II's watchdog"
            )
        return (
            _illegal_watchdog(spec)
            or _illegal_lease(spec)
            or self._refused_standby_names(spec)
            or refused_parameters(spec)
        )

    def unavailable_reason(self, spec: ClusterSpec) -> str | None:
        """Return why this machine cannot run ``spec``, or None if it can. Pgpool-II itself is optional."""
        broken = broken_life_check(spec) if settings.uses_watchdog(spec) else None
        return self.illegal(spec) or broken or StreamingSystem().unavailable_reason(spec)

    def attach(self, lab: Lab, spec: ClusterSpec) -> ReplicationCluster:
        """Return the cluster of an existing lab. It is a plain streaming cluster if Pgpool-II was skipped."""
        passwords = credentials.load(lab.folder)
        balancers = settings.balancers(spec)
        if not balancers or (lab.hosts and balancers[0].name not in lab.hosts):
            return StreamingCluster(lab, spec, passwords)
        return PgpoolCluster(lab, spec, passwords)

    def target_hosts(self, spec: ClusterSpec, target: str) -> tuple[str, ...]:
        """Return the Pgpool-II hosts if ``target`` refers to a watchdog member and the cluster has a watchdog."""
        has_target = target in self.target_needs and spec.virtual_address()
        return tuple(balancer.name for balancer in settings.balancers(spec)) if has_target else ()

    def describe_hosts(self, cluster: Mapping[str, JSON]) -> dict[str, str]:
        """Return the node that each of Pgpool-II's backend numbers stands for."""
        try:
            numbers = settings.node_ids(stored_cluster(cluster, "the run"))
        except ConfigError:
            return {}
        return {f"backend.{number}": node for node, number in numbers.items()}

    def ports(self, spec: ClusterSpec) -> Mapping[str, int]:
        """Return the ports to publish, by name. Each value is the port on the member's own host."""
        ports = dict(StreamingSystem().ports(spec))
        for balancer in settings.balancers(spec):
            ports |= {balancer.name: settings.MAIN_PORT, f"{balancer.name}/pcp": settings.PCP_PORT}
            ports |= {} if rest.unavailable() else {f"{balancer.name}/rest": settings.REST_PORT}
        return {**ports, entrance(spec): settings.MAIN_PORT}

    async def deploy(self, lab: Lab, spec: ClusterSpec, progress: Progress) -> ReplicationCluster:
        """Deploy the servers in a new lab, start Pgpool-II, and return once it accepts writes."""
        passwords = credentials.generate(
            lab.folder, (*users(spec), settings.PCP_USER, settings.AGENT_USER, rest.REST_USER)
        )
        balancers = settings.balancers(spec)
        names = ", ".join(balancer.name for balancer in balancers)
        if reason := missing(*(tool for tool in TOOLS if tool not in spec.bin), image=spec.image):
            if "pgpool" in spec.bin:
                raise UnavailableError(
                    reason, hint="add the directory that contains your Pgpool-II binaries to PATH"
                )
            progress(SkippedStep(f"skipping {names}: {reason}; starting only the PostgreSQL servers"))
            alone = StreamingCluster(lab, spec, passwords)
            await start_servers(alone, progress)
            return alone
        for balancer in balancers:
            await lab.add_host(balancer.name, balancer.address, power=False)
        cluster = PgpoolCluster(lab, spec, passwords)
        await start_servers(cluster, progress, (NODE_AGENT, BALANCER_AGENT))
        await cluster.write_files()
        progress(f"starting {names}")
        for host in cluster.balancers.hosts:
            await host.power_on()
        await asyncio.gather(
            _start_balancers(cluster),
            *(cluster.start_agent(node.name) for node in spec.nodes),
            _set_up_recovery(cluster),
        )
        ports = dict(self.ports(spec))
        if address := spec.virtual_address():
            name = entrance(spec)
            await lab.publish(name, address, ports.pop(name), spec.ports.get(name))
        for balancer in balancers:
            await publish(lab, spec, ports, balancer)
        if reason := rest.unavailable():
            progress(SkippedStep(f"skipping the REST API of {names}: {reason}"))
        return cluster

    async def complete(self, cluster: ReplicationCluster, progress: Progress) -> None:
        """Wait until every standby is streaming and attached to Pgpool-II, and the watchdog and REST API are ready."""
        await wait_until_ready(cluster, WHOLE_TIMEOUT_S)
        if isinstance(cluster, PgpoolCluster) and rest.unavailable() is None:
            for host in cluster.balancers.hosts:
                unmet = partial(_rest_missing, cluster.lab, host)
                await wait_for_with_logs(unmet, REST_TIMEOUT_S, "the REST API to start", cluster, [host.name])

    async def reported_versions(self, cluster: ReplicationCluster) -> Mapping[str, str]:
        """Return the versions of the cluster's programs, including Pgpool-II."""
        own = await printed_version("Pgpool-II", cluster.spec, "pgpool")
        return {**await super().reported_versions(cluster), **own}


def _illegal_watchdog(spec: ClusterSpec) -> str | None:
    several = settings.uses_watchdog(spec)
    asked = text(PGPOOL.of(spec).get("use_watchdog", several)).lower() in ("on", "true", "yes", "1")
    if several and not asked:
        return (
            "multiple Pgpool-II instances would fail over independently without a watchdog; set "
            "pgpool.use_watchdog=on"
        )
    if not several and (asked or PGPOOL.of(spec).keys() & {"delegate_ip", "delegate_IP"}):
        return "the watchdog and delegate_ip require more than one Pgpool-II instance; use the pgpool-watchdog preset"
    if several and spec.tls:
        return "the Pgpool-II watchdog does not support TLS; set tls=off"
    if several and spec.runtime == "docker":
        return "the Pgpool-II watchdog's virtual IP is not supported in containers; set runtime=netns"
    return None


def _illegal_lease(spec: ClusterSpec) -> str | None:
    given = str(PGPOOL.of(spec).get(settings.LEASE, 0))
    if not given.isdecimal() or 0 < int(given) < lease.LEASE_S_MIN:
        return f"pgpool.{settings.LEASE} must be 0 or an integer of at least {lease.LEASE_S_MIN} (seconds), got {given}"
    if int(given) and "failover_command" in PGPOOL.of(spec):
        return f"pgpool.{settings.LEASE} works only with Outlast's failover command; remove pgpool.failover_command"
    return None


async def _start_balancers(cluster: PgpoolCluster) -> None:
    """Start the watchdog's leader, and then the other instances.

    An instance that joins before the leader has found the primary can be left without one.
    """
    leader, *others = cluster.balancers.names
    await cluster.start_node(leader)
    await asyncio.gather(*map(cluster.start_node, others))


async def _set_up_recovery(cluster: PgpoolCluster) -> None:
    """Create the SQL functions for online recovery.

    This is skipped if the user sets a recovery script, because the user then also supplies the extension.
    """
    if "recovery_1st_stage_command" not in PGPOOL.of(cluster.spec):
        primary = cluster.spec.primary().name
        connection = await cluster.connect(
            primary, database=recovery.DATABASE, timeout_s=scaled(SQL_TIMEOUT_S)
        )
        async with connection:
            await connection.execute(recovery.FUNCTIONS)


async def _rest_missing(lab: Lab, host: Host) -> str:
    """Return why a balancer's REST API is not ready, or "" once it rejects an unauthenticated request."""
    try:
        answer = await http.request(
            http.Secured(lab),
            (host.address, settings.REST_PORT),
            "GET",
            "/api/v1/status",
            timeout_s=ANSWER_TIMEOUT_S,
        )
    except OSError as error:
        return f"the REST API is not responding ({error})"
    return "" if answer.status == 401 else f"the REST API returned HTTP {answer.status}"


class PgpoolService(SystemService):
    """Declares Pgpool-II as a kind of service in a cluster."""

    kind = "pgpool"
    role = Role.BALANCER
    owner = "pgpool"
    processes = ("pgpool",)
    runs_operator_scripts = True


SYSTEM: Final = PgpoolSystem()

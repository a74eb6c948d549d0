"""Starts a Patroni cluster.

    etcd, import Patroni ─▶ hosts ─┐
    seed ─▶ copies, roles ─────────┴─▶ servers ─▶ Patroni adopts the primary ─▶ and the standbys ─▶ profile

Outlast starts the PostgreSQL servers itself while etcd elects a leader. They all start from copies of one
stopped server (the seed), so the standbys can stream at once and need no base backup. Patroni then adopts the
running servers, following its documented procedure for converting an existing cluster. Letting Patroni start
them would take several seconds longer, because it checks only once a second whether a server accepts
connections.

When Patroni adopts a standby, it keeps the parameters that it finds in pg_settings instead of applying its
own. Each server therefore starts with the parameters that Patroni would give it.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec
from outlast._internal.base.errors import StalledError, UnavailableError
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.lab.interfaces import credentials, http
from outlast._internal.lab.interfaces.base import Progress
from outlast._internal.lab.interfaces.builds import printed_version
from outlast._internal.lab.interfaces.hostnames import illegal_hostnames
from outlast._internal.lab.interfaces.on_demand import on_demand
from outlast._internal.lab.interfaces.system import publish
from outlast._internal.lab.interfaces.wait import wait_for, wait_for_with_logs
from outlast._internal.postgres.builds.chosen import postgres_of
from outlast._internal.postgres.section import POSTGRESQL
from outlast._internal.postgres.servers.bootstrap import make_data, not_streaming
from outlast._internal.postgres.servers.parameter_check import refused_parameters
from outlast._internal.postgres.servers.seed import SUPERUSER
from outlast._internal.postgres.servers.server import PostgresServer
from outlast._internal.postgres.servers.settings import POSTGRES_PORT, REPLICATOR, hba_lines, own_parameters
from outlast._internal.postgres.servers.standby_server import slot_name
from outlast._internal.postgres.system import PostgresSystem, ProgramDefaults
from outlast._internal.systems.etcd import member as etcd
from outlast._internal.systems.patroni import settings
from outlast._internal.systems.patroni.cluster import PatroniCluster
from outlast._internal.systems.patroni.features import features_used, require
from outlast._internal.systems.patroni.section import PATRONI
from outlast._internal.systems.patroni.servers import LAUNCHER
from outlast._internal.systems.patroni.sites import illegal_sites, site_of, sites
from outlast._internal.systems.patroni.standby_cluster import TwoSiteCluster
from outlast._internal.systems.patroni.tuning import KNOB
from outlast._internal.systems.patroni.upgrade import UpgradablePatroni
from outlast._internal.systems.patroni.weaknesses import WEAKNESSES


@dataclass(frozen=True, slots=True)
class PatroniTimeouts:
    """The timeout of each startup phase, in seconds.

    They are generous, because a step that normally takes 2 s may take 30 s on a busy machine, and each wait
    ends as soon as its condition holds.
    """

    dcs_s: float = 60.0
    primary_s: float = 120.0
    replica_s: float = 90.0


TIMEOUTS: Final = PatroniTimeouts()
SYNC_RECORD_S: Final = 4.0

# Modules that Patroni imports at startup. patroni.__main__ is left out, because it runs as the program.
PRELOAD: Final = (
    LAUNCHER,
    "patroni.api",
    "patroni.config",
    "patroni.config_generator",
    "patroni.daemon",
    "patroni.dcs.etcd3",
    "patroni.ha",
    "patroni.log",
    "patroni.request",
    "patroni.watchdog.linux",
)


class PatroniSystem(PostgresSystem[PatroniCluster]):
    """PostgreSQL managed by Patroni, with etcd as the DCS."""

    name = "patroni"
    cluster_type = PatroniCluster
    knob = KNOB
    weaknesses = WEAKNESSES
    other_builds = ("patroni", "etcd")
    target_needs: Mapping[str, str] = dict.fromkeys(
        ("dcs-leader", "dcs-member", "dcs-majority", "dcs-all"),
        "a cluster with a DCS (--system patroni)",
    )
    dcs_disk_hint = (
        "to make etcd run out of space, set a quota: cluster: {etcd: {quota-backend-bytes: 98304}}"
    )
    rendered_programs = on_demand(".defaults:rendered")
    config_files = on_demand(".export:config_files")
    config_coverage = on_demand(".export:config_coverage")
    compose = on_demand(".compose:EXPORT")
    monitoring = on_demand(".monitoring:MONITORING")
    machine_checks = on_demand(".doctor:MACHINE_CHECKS")
    trial = on_demand(".doctor:try_cluster")
    simulation_obstacle = on_demand(".simulation.simulator:obstacle")
    simulator = on_demand(".simulation.simulator:simulator")
    failure_catalog = on_demand(".failures:PatroniFailures")
    remedy_catalog = on_demand(".remedies:PatroniRemedies")
    replication_mode = on_demand(".failures:replication_mode")
    deployed_cluster = on_demand(".deployed:DeployedPatroni")
    health_check = staticmethod(settings.health_check)

    def __init__(self, timeouts: PatroniTimeouts = TIMEOUTS) -> None:
        self._timeouts = timeouts

    def timing_settings(self, spec: ClusterSpec) -> Mapping[tuple[str, ...], str]:
        """Return ttl, loop_wait and retry_timeout."""
        return {("patroni", key): f"{value} s" for key, value in asdict(settings.timing(spec)).items()}

    def program_defaults(self) -> ProgramDefaults:
        """Return Patroni's or PostgreSQL's defaults for some settings to which a lab gives another value.

        wal_keep_size is left out, because Patroni's default is the same as the lab's. use_pg_rewind is added,
        because a lab turns it on and Patroni by default does not.
        """
        defaults = super().program_defaults()
        del defaults["postgresql", "parameters", "wal_keep_size"]
        defaults["patroni", "postgresql", "use_pg_rewind"] = (False, "Patroni's default")
        return defaults

    def manager_loop_query(self, spec: ClusterSpec) -> str:
        # The result of this query is the time at which Patroni's last HA cycle began. In older Patroni releases,
        # health checks share the HA loop's connection. A health check's query does not mark the start of a cycle, so
        # the CASE excludes that query.
        return (
            "SELECT max(CASE WHEN application_name = 'Patroni' AND query ~ 'pg_postmaster_start_time' "
            "THEN 'epoch' ELSE query_start END) "
            "FROM pg_stat_activity WHERE application_name ~ '^Patroni( heartbeat)?$'"
        )

    def illegal(self, spec: ClusterSpec) -> str | None:
        """Return why the spec is invalid on any machine, or None if it is valid."""
        return (
            settings.illegal_timing(spec)
            or settings.refused_settings(spec)
            or settings.illegal_tags(spec)
            or illegal_sites(spec)
            or illegal_hostnames(spec)
            or etcd.refused_options(spec)
            or refused_parameters(settings.as_run_on(spec, spec.primary()))
        )

    def unavailable_reason(self, spec: ClusterSpec) -> str | None:
        """Return why this machine cannot run ``spec``, or None if it can."""
        try:
            postgres_of(spec)
            etcd.etcd_of(spec)
            require(spec, *features_used(spec))
        except UnavailableError as error:
            return error.message
        return self.illegal(spec)

    def attach(self, lab: Lab, spec: ClusterSpec) -> PatroniCluster:
        """Return the cluster of a lab that is already deployed."""
        kind = TwoSiteCluster if spec.standby_cluster else UpgradablePatroni
        return kind(lab, spec, credentials.load(lab.folder))

    def may_be_synchronous(self, spec: ClusterSpec) -> bool:
        """Return whether commits may be synchronous, which includes an explicit ``synchronous_mode``."""
        return super().may_be_synchronous(spec) or "synchronous_mode" in PATRONI.of(spec)

    def ports(self, spec: ClusterSpec) -> Mapping[str, int]:
        """Return the ports to forward from this machine into the lab, by name. Each is a port on a member's host."""
        return {
            **{member.name: etcd.CLIENT_PORT for member in spec.dcs},
            **{node.name: POSTGRES_PORT for node in spec.nodes},
            **{
                rest: settings.REST_PORT for node in spec.nodes if (rest := f"{node.name}/rest") in spec.ports
            },
        }

    async def deploy(self, lab: Lab, spec: ClusterSpec, progress: Progress) -> PatroniCluster:
        """Deploy the cluster on a new lab, and return once Patroni on the primary is the leader."""
        install = postgres_of(spec)
        users = (SUPERUSER, REPLICATOR, settings.REST_USER, spec.user)
        credentials.generate(lab.folder, users)
        cluster = self.attach(lab, spec)
        progress("starting etcd and PostgreSQL")
        for node in spec.nodes:
            await cluster.make_host(node)
        servers = {node.name: PostgresServer(lab.hosts[node.name], install) for node in cluster.site.nodes}
        await asyncio.gather(
            self._start_hosts(cluster),
            make_data(lab, spec, cluster.credentials, servers, self._timeouts.primary_s),
        )
        await asyncio.gather(self._start_servers(cluster, servers), self._wait_for_etcd(cluster))
        progress("starting Patroni")
        await self._start_leader(cluster, spec.primary().name)
        return cluster

    async def complete(self, cluster: PatroniCluster, progress: Progress) -> None:
        """Start Patroni on the other nodes, wait until the cluster is healthy, and apply the final timeouts."""
        spec = cluster.spec
        first, *standby_leaders = leaders = [spec.primary(), *(site.nodes[0] for site in sites(spec)[1:])]
        # Patroni cannot take over a running standby as the leader of a standby cluster. That node therefore starts
        # without data, and Patroni clones the primary.
        for leader in standby_leaders:
            await self._start_leader(cluster, leader.name)
        others = [node.name for node in spec.nodes if node not in leaders]
        progress("waiting for the standbys to join")
        await asyncio.gather(*(cluster.start_patroni(name) for name in others))
        await asyncio.gather(*(self._until_replica(cluster, name) for name in others))
        await asyncio.gather(*(self._keep_custom_parameters(cluster, name) for name in others))
        wanted = settings.timing(spec)
        # Resend the timeouts to wake the leader, which then selects the synchronous standby at once.
        await self._configure(cluster, first, settings.BRING_UP_TIMING)
        await self._until_sync_recorded(cluster)
        await wait_for_with_logs(
            lambda: self._missing(cluster),
            self._timeouts.replica_s,
            "the cluster to become healthy",
            cluster,
            others,
        )
        if wanted != settings.BRING_UP_TIMING:
            for leader in leaders:
                await self._configure(cluster, leader, wanted)
                await self._until_in_effect(cluster, leader.name, wanted)

    async def _until_in_effect(
        self, cluster: PatroniCluster, leader: str, timing: settings.PatroniTiming
    ) -> None:
        """Wait until a leader uses these timeouts. An earlier fault would meet the short ones of the start."""
        site = site_of(cluster.spec, leader)
        applied = cluster.lab.hosts[leader].folder / "data/patroni.dynamic.json"

        async def pending() -> str:
            try:
                if not asdict(timing).items() <= json.loads(applied.read_text()).items():
                    return "it has not read them"
                ttl_s = await etcd.granted_ttl_s(cluster.lab, site.dcs, site.key("leader"))
            except (OSError, ValueError) as error:
                return str(error)
            # etcd extends a lease that is short compared with its election timeout.
            return "" if ttl_s >= timing.ttl else f"the leader key has a ttl of {ttl_s} s"

        what = f"Patroni on {leader} to use its timeouts"
        await wait_for_with_logs(pending, self._timeouts.replica_s, what, cluster, [leader])

    async def _until_sync_recorded(self, cluster: PatroniCluster) -> None:
        """Wait briefly for Patroni to record a synchronous standby, which takes about two seconds.

        This polls only etcd, and returns silently on a timeout. The caller then runs the full health check, which
        does report failures. That check is more expensive, because it logs in to every server on each poll.
        """
        if cluster.spec.sync == "off" or len(cluster.site.nodes) == 1:
            return

        async def unrecorded() -> str:
            return "" if await cluster.sync_record() else "no synchronous standby is recorded"

        with http.keep_alive(), contextlib.suppress(StalledError):
            await wait_for(unrecorded, SYNC_RECORD_S, "Patroni to choose a synchronous standby")

    async def _start_leader(self, cluster: PatroniCluster, node: str) -> None:
        await cluster.start_patroni(node)
        await wait_for_with_logs(
            lambda: cluster.refusal(node, "GET", "/leader", None, 2.0),
            self._timeouts.primary_s,
            f"Patroni on {node} to become the leader",
            cluster,
            [node],
        )

    async def _start_hosts(self, cluster: PatroniCluster) -> None:
        """Start etcd. During its election, preload Patroni's modules once for all nodes and power the nodes on."""
        spec, lab = cluster.spec, cluster.lab
        for member in spec.dcs:
            await lab.add_host(member.name, member.address)
            await cluster.start_etcd(member.name)
            await publish(lab, spec, self.ports(spec), member)
        await lab.preload(PRELOAD)
        for node in spec.nodes:
            await lab.hosts[node.name].power_on()
            await publish(lab, spec, self.ports(spec), node)

    async def _start_servers(self, cluster: PatroniCluster, servers: Mapping[str, PostgresServer]) -> None:
        """Start every server from its copy of the initial data directory, and wait until the standbys stream."""
        spec = cluster.spec
        primary = spec.primary()
        first = servers[primary.name]
        others = [node for node in cluster.site.nodes if node is not primary]
        for node in cluster.site.nodes:
            parameters = own_parameters(settings.as_run_on(spec, node), node)
            await servers[node.name].configure(parameters, hba_lines(spec))
        await first.start(self._timeouts.primary_s)
        slots = {node.name: slot_name(node.name) for node in others}  # as Patroni names them
        connection = await cluster.connect(primary.name, timeout_s=10.0)
        try:
            for slot in slots.values():
                await connection.execute("SELECT pg_create_physical_replication_slot(%s, true)", (slot,))
            for name, slot in slots.items():
                await servers[name].become_standby_of(primary.address, REPLICATOR, slot)
            await asyncio.gather(*(servers[name].start(self._timeouts.replica_s) for name in slots))
            # Wait until the slots are active. Patroni's first HA cycle drops the inactive slots of members
            # that it does not know yet.
            await wait_for_with_logs(
                lambda: not_streaming(connection, slots),
                self._timeouts.replica_s,
                "the standbys to start streaming",
                cluster,
                slots,
            )
        finally:
            await connection.close()

    async def _wait_for_etcd(self, cluster: PatroniCluster) -> None:
        async def elected() -> str:
            return "" if await cluster.dcs_leader() else "etcd has no leader"

        await wait_for_with_logs(
            elected, self._timeouts.dcs_s, "etcd to elect a leader", cluster, [cluster.spec.dcs[0].name]
        )

    async def _until_replica(self, cluster: PatroniCluster, node: str) -> None:
        await wait_for_with_logs(
            lambda: self._follows(cluster, node),
            self._timeouts.replica_s,
            f"{node} to become a standby",
            cluster,
            [node],
        )

    async def _keep_custom_parameters(self, cluster: PatroniCluster, node: str) -> None:
        """Make Patroni write a standby's custom parameters (those with a dot in the name) to postgresql.conf.

        When Patroni takes over a running standby, it drops the parameters that pg_settings does not list. A reload
        restores them, but Patroni then pauses for a second, so the reload is skipped if there are no custom
        parameters.
        """
        spec = settings.as_run_on(cluster.spec, cluster.node(node))
        custom = [name for name in POSTGRESQL.of(spec).parameters if "." in name]
        if not custom:
            return
        await cluster.reload(node)

        async def unwritten() -> str:
            written = (await cluster.lab.hosts[node].get("data/postgresql.conf")).decode()
            is_patronis = "\ninclude " in written
            return ", ".join(name for name in custom if not is_patronis or f"\n{name} = " not in written)

        await wait_for_with_logs(
            unwritten,
            self._timeouts.replica_s,
            f"Patroni on {node} to write the PostgreSQL parameters",
            cluster,
            [node],
        )

    async def _follows(self, cluster: PatroniCluster, node: str) -> str:
        """Return "" once Patroni has taken over the running standby, and otherwise the reason to keep waiting.

        Patroni's ``/replica`` endpoint is not used. It is meant for load balancers, and deliberately returns 503
        for nodes with certain tags.
        """
        answer = await cluster.manager(node)
        if answer is None:
            return "the REST API is not responding"
        role, state = answer.field("role"), answer.field("state")
        if role != "replica" or state not in settings.FOLLOWING:
            return f"Patroni reports role {role} and state {state}"
        # Also wait for the member key. The leader picks its synchronous standby from the member keys in etcd,
        # and a node writes its key only after its API is up.
        site = site_of(cluster.spec, node)
        with contextlib.suppress(ConnectionError):
            if await etcd.get(cluster.lab, site.dcs, site.key(f"members/{node}")):
                return ""
        await etcd.check_quota(cluster.lab, cluster.spec)
        return "the node has no member key in etcd"

    async def _missing(self, cluster: PatroniCluster) -> str:
        await etcd.check_quota(cluster.lab, cluster.spec)
        return (await cluster.view()).missing

    async def _configure(
        self, cluster: PatroniCluster, leader: NodeSpec, timing: settings.PatroniTiming
    ) -> None:
        wanted = {"ttl": timing.ttl, "loop_wait": timing.loop_wait, "retry_timeout": timing.retry_timeout}

        async def refused() -> str:
            """Send the timeouts, and return why the request failed, or "".

            Retries are needed: the API returns 503 at first, and then resets connections while Patroni
            applies its initial settings.
            """
            await etcd.check_quota(cluster.lab, cluster.spec)
            return await cluster.refusal(leader.name, "PATCH", "/config", wanted, 10.0)

        await wait_for_with_logs(
            refused,
            self._timeouts.replica_s,
            f"Patroni to apply the timing settings {wanted}",
            cluster,
            [leader.name],
        )

    def installed_versions(self, spec: ClusterSpec) -> Mapping[str, str]:
        """Return the installed versions, including Patroni's unless the cluster uses the user's own build."""
        # imported lazily: the module is slow to import
        from importlib.metadata import PackageNotFoundError, version

        found = dict(super().installed_versions(spec))
        if self.name not in spec.bin:
            with contextlib.suppress(PackageNotFoundError):
                found["Patroni"] = version("patroni")
        return found

    async def reported_versions(self, cluster: PatroniCluster) -> Mapping[str, str]:
        """Return the versions that the programs report, including etcd and the user's own Patroni build."""
        spec = cluster.spec
        built = await printed_version("Patroni", spec, "patroni") if self.name in spec.bin else {}
        return {**await super().reported_versions(cluster), **built, **await etcd.etcd_version(spec)}


SYSTEM: Final = PatroniSystem()

"""Extracts the effective settings that Outlast's rules use to explain why a drill failed. None is a secret."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.formats.conf_units import as_boolean
from outlast._internal.deployment.formats.haproxy.words import time_of
from outlast._internal.deployment.formats.settings import FileSettings
from outlast._internal.deployment.formats.standby_names import standby_names
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.haproxy import CheckTiming, HaproxyConfig
from outlast._internal.deployment.model.patroni import PatroniDeployment
from outlast._internal.deployment.model.patroni_local import REJOIN_SWITCHES
from outlast._internal.deployment.model.pg_auto_failover import AutoctlNode, FormationSettings
from outlast._internal.deployment.model.pgbouncer import PgbouncerConfig
from outlast._internal.deployment.model.pgpool import PgpoolInstance
from outlast._internal.deployment.model.repmgr import RepmgrNode
from outlast._internal.deployment.model.servers import parameter_values
from outlast._internal.deployment.services import SERVER_OWNERS, SERVERS, HostService
from outlast._internal.deployment.stack.facts import has_checksums, stated_standby_names, sync_of
from outlast._internal.places.as_written.production.entry import virtual_addresses
from outlast._internal.results.history.rule_settings import ON_HOST

_Settings = Iterator[tuple[str, object]]
_PARAMETERS: Final = ("fsync", "synchronous_commit", "max_slot_wal_keep_size", "wal_log_hints")
_REPMGR: Final = ("failover", "connection_check_type", "reconnect_attempts", "reconnect_interval")


def rule_settings(stack: Stack) -> dict[str, str]:
    """Return the settings by dotted name, such as ``patroni.ttl``, or by name and host if the hosts differ."""
    deployment, values = Deployment.of(stack), dict[str, dict[str, str]]()
    for host, own in _by_host(deployment):
        for name, value in own:
            values.setdefault(name, {})[host] = str(value)
    settings = {name: str(value) for name, value in _of_cluster(deployment)}
    for name, by_host in values.items():
        is_shared = len(set(by_host.values())) == 1
        for host, text in by_host.items():
            settings[name if is_shared else f"{name}{ON_HOST}{host}"] = text
    return settings


def _of_cluster(deployment: Deployment) -> _Settings:
    stack, patroni = deployment.stack, deployment.patroni
    proxies = (name for name in ("pgbouncer", "haproxy", "pgpool") if deployment.running(name))
    yield "route", next(proxies, "vip" if virtual_addresses(stack) else "libpq")
    yield "sync", sync_of(stack)
    listed = (
        standby_names(stated_standby_names(deployment)).count or deployment.formation.number_sync_standbys
    )
    yield (
        "sync_standbys",
        patroni.dynamic.synchronous_node_count if patroni.dynamic.is_synchronous else listed or 1,
    )
    yield "watchdog", any(map(patroni.uses_watchdog, patroni.services))
    yield "count.witness", len(deployment.witness_hosts) or ""
    yield "count.pgpool", len(deployment.running("pgpool"))
    # Outlast adds neither its backups nor its fencing agent to the user's files.
    yield from (("backup", False), ("pgpool.primary_lease", 0))


def _by_host(deployment: Deployment) -> Iterator[tuple[str, _Settings]]:
    for service in deployment.patroni.services:
        yield service.host.name, _of_patroni(deployment.patroni, service)
    for host, server in deployment.plain_servers.items():
        yield host, _of_server(server.parameters)
    for node in deployment.repmgr_nodes:
        yield node.settings.host, _of_repmgr(node)
    for member in deployment.autoctl_nodes:
        yield member.settings.host, _of_autoctl(member, deployment.formation)
    for pgpool in deployment.pgpools:
        yield pgpool.settings.host, _of_pgpool(pgpool, deployment)
    for pooler in deployment.pgbouncer:
        yield pooler.host_name, _of_pgbouncer(pooler, deployment)
    for haproxy in deployment.haproxy:
        yield haproxy.service.host.name, _of_haproxy(haproxy, deployment)


def _of_patroni(patroni: PatroniDeployment, service: HostService) -> _Settings:
    dynamic = patroni.dynamic
    section = patroni.members[service.host.name].postgresql(dynamic)
    values = {
        "ttl": dynamic.timing["ttl"],
        "loop_wait": dynamic.timing["loop_wait"],
        "failsafe_mode": dynamic.has_failsafe,
        "check_timeline": dynamic.checks_timeline,
        "primary_start_timeout": dynamic.primary_start_timeout_s,
        "primary_stop_timeout": dynamic.primary_stop_timeout_s,
        "synchronous_mode": "quorum" if dynamic.is_quorum else dynamic.is_synchronous,
        "synchronous_mode_strict": dynamic.is_strict,
        "synchronous_node_count": dynamic.synchronous_node_count,
        "postgresql.use_slots": dynamic.uses_slots,
        **{f"postgresql.{key}": bool(section[key].value) for key in REJOIN_SWITCHES},
    }
    yield from ((f"patroni.{name}", value) for name, value in values.items())
    yield from _of_server(patroni.parameters_on(service))
    yield "checksums", has_checksums(patroni.members[service.host.name])
    if section["recovery_conf.restore_command"].text:
        yield "postgresql.restore_command", "set"


def _of_server(parameters: FileSettings) -> _Settings:
    values = parameter_values(parameters)
    yield from ((f"postgresql.{name}", values[name]) for name in _PARAMETERS)
    yield "postgresql.hot_standby_feedback", bool(as_boolean(parameters["hot_standby_feedback"].text))
    yield "postgresql.restore_command", "set" if parameters["restore_command"].text else ""
    for name in ("synchronous_standby_names", "synchronized_standby_slots"):
        yield f"postgresql.{name}", parameters[name].text


def _of_repmgr(node: RepmgrNode) -> _Settings:
    yield from ((f"repmgr.{name}", node.value(name)) for name in _REPMGR)
    yield "repmgr.primary_visibility_consensus", node.is_on("primary_visibility_consensus")
    names = (name for name in ("connect_timeout", "tcp_user_timeout") if name in node.connection)
    timeouts = [f"{name}={node.connection[name]}" for name in names]
    yield "repmgr.conninfo", ",".join(timeouts) or "no timeouts"
    has_fence = bool(node.value("child_nodes_disconnect_command"))
    yield "repmgr.child_nodes_disconnect_command", "set" if has_fence else ""


def _of_autoctl(node: AutoctlNode, formation: FormationSettings) -> _Settings:
    yield from ((f"pg_auto_failover.{name}", value) for name, value in node.timeouts.items())
    yield (
        "pg_auto_failover.replication-quorum",
        "on" if all(map(formation.is_in_quorum, formation.nodes)) else "off",
    )
    yield "pg_auto_failover.number-sync-standbys", formation.number_sync_standbys


def _of_pgpool(pgpool: PgpoolInstance, deployment: Deployment) -> _Settings:
    hosts = {host.address: host.name for host in deployment.stack.hosts}
    for backend in pgpool.backends:
        yield f"backend.{backend.number}", hosts.get(deployment.stack.address_of(backend.host), backend.host)
    yield "pgpool.auto_failback", pgpool.is_on("auto_failback")
    yield (
        "pgpool.promotes",
        pgpool.has_failover_command or bool(deployment.running(*SERVER_OWNERS, "repmgrd")),
    )


def _node_addresses(deployment: Deployment) -> set[str]:
    return {
        service.host.address
        for service in deployment.running(*SERVERS)
        if service.host.name not in deployment.witness_hosts
    }


def _of_pgbouncer(pooler: PgbouncerConfig, deployment: Deployment) -> _Settings:
    is_direct = not deployment.running("haproxy", "pgpool") and len(deployment.running("pgbouncer")) == 1
    targets = {deployment.stack.address_of(entry.host) for entry in pooler.databases.values() if entry.host}
    yield "pgbouncer.server_login_retry", pooler.value("server_login_retry")
    yield (
        "pgbouncer.names_one_node",
        is_direct and len(targets) == 1 and targets <= _node_addresses(deployment),
    )


def _of_haproxy(haproxy: HaproxyConfig, deployment: Deployment) -> _Settings:
    limits_lag = any("lag=" in (reads.section.path or "") for reads in haproxy.read_backends)
    yield "haproxy.read_check", "lag=set" if limits_lag else ""
    if backend := haproxy.write_backend:
        listed = {deployment.stack.address_of(server.database_host) for server in backend.servers}
        yield "haproxy_backend", backend.name
        yield "haproxy.lacks_nodes", listed < _node_addresses(deployment)
        yield "haproxy.shutdown_sessions", backend.closes_sessions
        # A rule may blame this wait, so take the least that applies to every server.
        timing = min(map(CheckTiming.of, backend.servers), key=lambda own: own.time_to_mark_up_s)
        yield "haproxy.rise", timing.rise
        yield "haproxy.downinter", time_of(timing.downinter_s)
        yield "haproxy.fastinter", time_of(timing.fastinter_s)

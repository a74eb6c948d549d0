"""Extracts the effective settings that Outlast's rules use to explain why a drill failed. None is a secret."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.formats.conf_units import as_boolean
from outlast._internal.deployment.formats.haproxy.words import time_of
from outlast._internal.deployment.formats.settings import FileSettings
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.haproxy import CheckTiming
from outlast._internal.deployment.model.patroni import PatroniDeployment
from outlast._internal.deployment.model.patroni_local import REJOIN_SWITCHES
from outlast._internal.deployment.model.servers import parameter_values
from outlast._internal.deployment.stack.facts import sync_of
from outlast._internal.places.as_written.production.entry import virtual_addresses

_Settings = Iterator[tuple[str, object]]
_PARAMETERS: Final = ("fsync", "synchronous_commit", "max_slot_wal_keep_size", "wal_log_hints")
_REPMGR: Final = ("failover", "connection_check_type", "reconnect_attempts", "reconnect_interval")


def rule_settings(stack: Stack) -> dict[str, str]:
    """Return the settings by dotted name, such as ``patroni.ttl``. A setting that differs between hosts is left out."""
    deployment, values = Deployment.of(stack), dict[str, set[str]]()
    for name, value in (
        *_of_patroni(deployment.patroni),
        *_of_plain_servers(deployment),
        *_of_managers(deployment),
        *_of_proxies(deployment),
    ):
        values.setdefault(name, set()).add(str(value))
    proxies = (name for name in ("pgbouncer", "haproxy", "pgpool") if deployment.running(name))
    return {name: found.pop() for name, found in values.items() if len(found) == 1} | {
        "route": next(proxies, "vip" if virtual_addresses(stack) else "libpq"),
        "sync": sync_of(stack),
        "watchdog": str(any(map(deployment.patroni.uses_watchdog, deployment.patroni.services))),
    }


def _of_patroni(patroni: PatroniDeployment) -> _Settings:
    for service in patroni.services:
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


def _of_plain_servers(deployment: Deployment) -> _Settings:
    for server in deployment.plain_servers.values():
        yield from _of_server(server.parameters)
        yield "postgresql.synchronous_standby_names", server.parameters["synchronous_standby_names"].text


def _of_server(parameters: FileSettings) -> _Settings:
    values = parameter_values(parameters)
    yield from ((f"postgresql.{name}", values[name]) for name in _PARAMETERS)
    yield "postgresql.hot_standby_feedback", bool(as_boolean(parameters["hot_standby_feedback"].text))


def _of_managers(deployment: Deployment) -> _Settings:
    for node in deployment.repmgr_nodes:
        yield from ((f"repmgr.{name}", node.value(name)) for name in _REPMGR)
        yield "repmgr.primary_visibility_consensus", node.is_on("primary_visibility_consensus")
        names = (name for name in ("connect_timeout", "tcp_user_timeout") if name in node.connection)
        timeouts = [f"{name}={node.connection[name]}" for name in names]
        yield "repmgr.conninfo", ",".join(timeouts) or "no timeouts"
        has_fence = bool(node.value("child_nodes_disconnect_command"))
        yield "repmgr.child_nodes_disconnect_command", "set" if has_fence else ""
    for pgpool in deployment.pgpools:
        yield "pgpool.auto_failback", pgpool.is_on("auto_failback")
        yield "pgpool.promotes", pgpool.has_failover_command or bool(deployment.running("patroni", "repmgrd"))


def _of_proxies(deployment: Deployment) -> _Settings:
    stack = deployment.stack
    nodes = {service.host.address for service in deployment.running("patroni", "postgres")}
    is_direct = not deployment.running("haproxy", "pgpool") and len(deployment.running("pgbouncer")) == 1
    for pooler in deployment.pgbouncer:
        yield "pgbouncer.server_login_retry", pooler.value("server_login_retry")
        targets = {stack.address_of(database.host) for database in pooler.databases.values() if database.host}
        yield "pgbouncer.names_one_node", is_direct and len(targets) == 1 and targets <= nodes
    for haproxy in deployment.haproxy:
        if backend := haproxy.write_backend:
            listed = {stack.address_of(server.database_host) for server in backend.servers}
            yield "haproxy_backend", backend.name
            yield "haproxy.lacks_nodes", listed < nodes
            yield "haproxy.shutdown_sessions", backend.closes_sessions
            for timing in map(CheckTiming.of, backend.servers):
                yield "haproxy.rise", timing.rise
                yield "haproxy.downinter", time_of(timing.downinter_s)
                yield "haproxy.fastinter", time_of(timing.fastinter_s)

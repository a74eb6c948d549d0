"""Runs HAProxy on its own host, with one port for the primary and one for the standbys.

By default, HAProxy checks each node's role over HTTP twice a second. When a node is marked down, HAProxy closes the
sessions to that node. Otherwise, the clients of a dead or demoted node would keep waiting on their open connections.
Source: HAProxy configuration manual, "option httpchk" and "server and default-server options".
"""

from __future__ import annotations

import csv
import functools
import json
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import replace
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec, ServiceSpec, preferred_nodes
from outlast._internal.base.errors import ClusterError
from outlast._internal.base.files import last_lines
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts import certificates
from outlast._internal.lab.hosts.base import Host, Program, PublishedPort
from outlast._internal.lab.interfaces import http
from outlast._internal.lab.interfaces.base import (
    Cluster,
    HasHealthChecks,
    HealthCheck,
    OutageModel,
    Role,
    RouteView,
)
from outlast._internal.lab.interfaces.credentials import PASSFILE
from outlast._internal.lab.interfaces.on_demand import on_demand
from outlast._internal.lab.interfaces.programs import missing, program, self_description
from outlast._internal.lab.interfaces.service import Service
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.lab.routes.base import services_of
from outlast._internal.postgres.routes.connection import proxy_views
from outlast._internal.postgres.routes.haproxy_spec import HAPROXY_SECTION, HaproxySpec, rise_s
from outlast._internal.postgres.routes.health import CheckedNode, HealthConfig
from outlast._internal.postgres.servers.route_health import answers_query
from outlast._internal.postgres.servers.seed import POSTGRES_UID
from outlast._internal.postgres.servers.settings import POSTGRES_PORT

WRITE_PORT: Final = 5000
READ_PORT: Final = 5001
STATS_PORT: Final = 7000
PROCESS: Final = "haproxy"
HEALTH_PROCESS: Final = "health"
START_TIMEOUT_S: Final = 15.0
COVERED_DELAY_S: Final = 1.0
"""The longest health check delay that is not added to the expected downtime.

The expected downtime of each cluster manager already includes a margin, which gives a proxy this long to notice a
new primary.
"""
ANSWER_TIMEOUT_S: Final = 10.0
LOOK_TIMEOUT_S: Final = 1.0

METRICS_RULE: Final = "http-request use-service prometheus-exporter if { path /metrics }"
_ROLE_PORTS: Final = {Role.PRIMARY: WRITE_PORT, Role.STANDBY: READ_PORT}
_SECTIONS: Final = {Role.PRIMARY: "write", Role.STANDBY: "read"}
_FIRST_HEALTH_PORT: Final = 20_000
_HEALTH_PORTS: Final = 10_000
_UNKNOWN: Final = ("", "INI")


class HaproxyRoute:
    """Describes how clients connect through HAProxy.

    If the cluster has several HAProxy services, clients try them in order.
    """

    kind = "haproxy"
    services: tuple[str, ...] = ("haproxy",)
    prepared = True

    def delay(self, spec: ClusterSpec) -> OutageModel | None:
        """Return how long HAProxy's health checks may take to find a new primary.

        The result is None if the delay is at most ``COVERED_DELAY_S``.
        """
        delay_s = rise_s(HAPROXY_SECTION.of(spec))
        if delay_s <= COVERED_DELAY_S:
            return None
        return OutageModel(delay_s, f"{delay_s:g} s for HAProxy's health checks")

    def views(self, spec: ClusterSpec, published: Mapping[str, PublishedPort]) -> tuple[RouteView, ...]:
        """Return the connection details for HAProxy's write port and its read port, or () if there is no HAProxy."""
        return proxy_views(self.kind, _ROLE_PORTS, spec, published)


class HaproxyService(Service):
    """The HAProxy service.

    If the system has no HTTP health checks, Outlast's ``health`` module runs on the same host to provide them.
    """

    kind = "haproxy"
    role = Role.BALANCER
    ports: Mapping[str, int] = {"": WRITE_PORT, "read": READ_PORT, "stats": STATS_PORT}
    processes: tuple[str, ...] = (HEALTH_PROCESS, PROCESS)
    logs: Mapping[str, str] = {"haproxy": "log/haproxy.log", "health": "log/health.log"}
    config_file_patterns = ("haproxy.cfg",)
    relays_tls = True
    rendered_settings = on_demand(".defaults:rendered_haproxy")
    config_files = on_demand(".export:haproxy_files")

    def illegal(self, spec: ClusterSpec) -> str | None:
        """Return why the installed HAProxy rejects the cluster's settings, or None."""
        return refusal(spec)

    def unavailable_reason(self, spec: ClusterSpec) -> str | None:
        """Require HAProxy to be installed, and the system to have PostgreSQL servers."""
        if not spec.traits.has_servers:
            return f"{spec.system} has no PostgreSQL servers to route connections to"
        return missing("haproxy", image=spec.image)

    async def start(self, cluster: Cluster, service: ServiceSpec) -> None:
        """Start the processes that are not running, and wait until HAProxy has checked every node once."""
        host = cluster.lab.hosts[service.name]
        running = {process.name for process in await host.processes() if process.state != "Z"}
        if not isinstance(cluster, HasHealthChecks):
            await self._start_health(cluster, host, is_running=HEALTH_PROCESS in running)
        if PROCESS not in running:
            await self._start_haproxy(cluster, service, ())
        await self._serving(cluster, service)

    async def refresh(self, cluster: Cluster, service: ServiceSpec) -> None:
        """Reload the configuration by starting a new HAProxy process that takes over the ports.

        The old process exits when its last session ends. It no longer checks the nodes, so it would not close the
        sessions to a failed node. ``hard-stop-after`` therefore ends the old process after 3 s at most.
        """
        host = cluster.lab.hosts[service.name]
        old = [
            str(process.pid)
            for process in await host.processes()
            if process.name == PROCESS and process.state != "Z"
        ]
        if not isinstance(cluster, HasHealthChecks):
            await self._start_health(cluster, host, is_running=True)
        await self._start_haproxy(cluster, service, ("-sf", *old) if old else ())
        await self._serving(cluster, service, {node.name for node in cluster.spec.nodes})

    async def _start_haproxy(self, cluster: Cluster, service: ServiceSpec, more: Sequence[str]) -> None:
        host = cluster.lab.hosts[service.name]
        config = await host.put("haproxy.cfg", haproxy_config(cluster, service).encode())
        argv = [program("haproxy", host.image), "-db", "-f", str(config), *more]
        await host.spawn(Program(PROCESS, argv, self.logs["haproxy"], uid=POSTGRES_UID))

    async def _serving(self, cluster: Cluster, service: ServiceSpec, nodes: set[str] | None = None) -> None:
        host = cluster.lab.hosts[service.name]
        try:
            await wait_for(
                lambda: _unchecked(cluster, service, nodes),
                START_TIMEOUT_S,
                f"{service.name} to become ready",
            )
        except ClusterError as error:
            log_end = last_lines(host.folder / self.logs["haproxy"])
            raise ClusterError(error.message + (f"\n{log_end}" if log_end else "")) from error

    async def is_healthy(self, cluster: Cluster, service: ServiceSpec) -> bool:
        """Return whether a query through HAProxy succeeds, on the primary or else on a standby."""
        database = cluster.spec.database
        return await answers_query(cluster, [(service.name, database), (f"{service.name}/read", database)])

    async def _start_health(self, cluster: Cluster, host: Host, *, is_running: bool) -> None:
        """Write the health service's configuration, and start the service unless it is running.

        A running service rereads the file whenever it changes.
        """
        path = await put_health_config(cluster, host)
        if is_running:
            return
        argv = ["outlast._internal.postgres.routes.health:main", str(path)]
        await host.spawn(Program(HEALTH_PROCESS, argv, self.logs["health"], uid=POSTGRES_UID, module=True))


async def put_health_config(cluster: Cluster, host: Host) -> Path:
    """Write the servers to check and their password file on a proxy's host. Return the configuration's path."""
    await host.put(PASSFILE, cluster.credentials.passfile.read_bytes())
    spec = cluster.spec
    config = HealthConfig(
        tuple(
            CheckedNode(node.name, node.address, POSTGRES_PORT, _health_port(spec, node))
            for node in spec.nodes
        ),
        spec.database,
        spec.user,
        str(host.folder / PASSFILE),
    )
    return await host.put("health.json", json.dumps(config.to_document()).encode())


def haproxy_config(cluster: Cluster, service: ServiceSpec) -> str:
    """Return haproxy.cfg for a service of a cluster."""
    checks = {
        role: cluster.health_check(role) if isinstance(cluster, HasHealthChecks) else None
        for role in _SECTIONS
    }
    return config_text(cluster.spec, service, checks, metrics=has_metrics(cluster.spec.image))


def refusal(spec: ClusterSpec) -> str | None:
    """Return why the installed HAProxy rejects a cluster's settings, or None. With ``image``, nothing is checked."""
    services = services_of(spec, "haproxy")
    if not services or spec.image or missing("haproxy"):
        return None
    plain = replace(spec, tls=False)  # Check without TLS, because the certificates do not exist yet.
    text = config_text(plain, services[0], dict.fromkeys(_SECTIONS), metrics=has_metrics())
    return _objection(program("haproxy"), text)


@functools.lru_cache(maxsize=32)
def _objection(haproxy: str, text: str) -> str | None:
    """Return why HAProxy rejects a configuration, or None if it accepts it.

    The result is cached, because all drills on a cluster check the same configuration.
    """
    done = subprocess.run(
        [haproxy, "-c", "-f", "/dev/stdin"],
        # The empty `resolvers` section keeps HAProxy from connecting to this machine's name servers.
        input=f"{text}\nresolvers default\n",
        capture_output=True,
        text=True,
        timeout=scaled(ANSWER_TIMEOUT_S),
        check=False,
        process_group=0,  # Ctrl-C would otherwise kill HAProxy, which would look like a rejection.
    )
    if done.returncode == 0:
        return None
    said = [line.split(" : ", 1)[-1] for line in done.stderr.splitlines() if "[ALERT]" in line]
    return f"HAProxy rejected the haproxy settings: {'; '.join(said[:2]) or done.stderr.strip()}"


def config_text(
    spec: ClusterSpec, service: ServiceSpec, checks: Mapping[Role, HealthCheck | None], *, metrics: bool
) -> str:
    """Return haproxy.cfg.

    Args:
        checks: The manager's health check for each role, or None to use Outlast's health service.
        metrics: Whether this HAProxy includes the Prometheus exporter.
    """
    own = HAPROXY_SECTION.of(spec)
    paths = {Role.PRIMARY: own.write_check, Role.STANDBY: own.read_check}
    verified = f" check-ssl verify required ca-file {certificates.TRUSTED}" if spec.tls else ""
    certificate = f" ssl crt {certificates.HOST_PEM}" if spec.tls else ""
    listeners = {}
    for role, section in _SECTIONS.items():
        check = checks[role]
        lines = [
            f"listen {section}",
            f"    bind {service.address}:{_ROLE_PORTS[role]}",
            f"    balance {own.balance}",
            f"    option httpchk OPTIONS {paths[role] or check.path if check else f'/{role}'}",
            "    http-check expect status 200",
        ]
        if role is Role.STANDBY:  # Reads fall back to the primary if no standby is available.
            lines.append("    use_backend fallback if { nbsrv(read) eq 0 }")
        preferred = preferred_nodes(spec) if role is Role.STANDBY else ()
        # Nodes that are not preferred are backup servers. Without allbackups, HAProxy would use only the first one.
        if preferred:
            lines.append("    option allbackups")
        for node in spec.nodes:
            backup = " backup" if preferred and node not in preferred else ""
            asked = (
                f"port {check.port}{verified}" if check else f"addr 127.0.0.1 port {_health_port(spec, node)}"
            )
            lines.append(f"    server {node.name} {node.address}:{POSTGRES_PORT} check {asked}{backup}")
        listeners[role] = "\n".join(lines)
    # Without `no strict-limits`, HAProxy refuses to start if maxconn needs more file descriptors than the machine
    # allows.
    relaxed = "\n    no strict-limits" if own.maxconn > HaproxySpec().maxconn else ""
    followers = "\n".join(
        f"    server {node.name} {node.address}:{POSTGRES_PORT} track write/{node.name}"
        for node in spec.nodes
    )
    return f"""global
    maxconn {own.maxconn}
    hard-stop-after 3s{relaxed}
    log stdout format iso daemon notice
defaults
    mode tcp
    log global
    retries {own.retries}
    timeout connect {own.timeout_connect}
    timeout check {own.timeout_check}
    timeout queue {own.timeout_queue}
    timeout client {own.timeout_client}
    timeout server {own.timeout_server}
    default-server {_server_defaults(own)}
listen stats
    mode http
    bind {service.address}:{STATS_PORT}{certificate}
    {METRICS_RULE if metrics else ""}
    stats enable
    stats uri /
{listeners[Role.PRIMARY]}
{listeners[Role.STANDBY]}
backend fallback
{followers}
"""


def _server_defaults(own: HaproxySpec) -> str:
    options = f"inter {own.inter} fastinter {own.fastinter} downinter {own.downinter} fall {own.fall} rise {own.rise}"
    if own.server_maxconn is not None:
        options += f" maxconn {own.server_maxconn}"
    return options + (" on-marked-down shutdown-sessions" if own.shutdown_sessions else "")


@functools.cache
def has_metrics(image: str | None = None) -> bool:
    """Return whether HAProxy was built with the Prometheus exporter.

    A build without the exporter rejects a configuration that contains ``METRICS_RULE``.
    """
    if missing("haproxy", image=image):
        return False
    return "prometheus-exporter" in self_description(program("haproxy", image), "-vv", image)


def _health_port(spec: ClusterSpec, node: NodeSpec) -> int:
    """Return a node's health check port.

    The port derives from the node's address, so it stays the same when other nodes are added or removed.
    """
    offset = int(IPv4Address(node.address)) - int(IPv4Network(spec.subnet).network_address)
    return _FIRST_HEALTH_PORT + offset % _HEALTH_PORTS


async def server_states(cluster: Cluster, service: ServiceSpec) -> dict[tuple[str, str], tuple[str, str]]:
    """Return (status, check status) by (section, node), from HAProxy's statistics. Raises OSError."""
    answer = await http.request(
        http.Secured(cluster.lab), (service.address, STATS_PORT), "GET", "/;csv", timeout_s=LOOK_TIMEOUT_S
    )
    rows = csv.DictReader(str(answer.body).removeprefix("# ").splitlines())
    return {
        (row["pxname"], row["svname"]): (row["status"], row["check_status"].removeprefix("* "))
        for row in rows
        if row["svname"] not in ("FRONTEND", "BACKEND") and row["pxname"] in _SECTIONS.values()
    }


async def _unchecked(cluster: Cluster, service: ServiceSpec, nodes: set[str] | None) -> str:
    """Return "" once every node has been checked, or else the reason to wait.

    Until its first check, HAProxy assumes that a node has the right role for every port.

    Args:
        nodes: The nodes that HAProxy must list, or None to accept any list. This detects an answer from the old
            process, which still responds after a reload until the new one has taken over the ports.
    """
    try:
        states = await server_states(cluster, service)
    except OSError as error:
        return f"the statistics endpoint is unreachable ({error})"
    if nodes is not None and {node for _, node in states} != nodes:
        return "HAProxy still has the old server list"
    waiting = [f"{section}/{node}" for (section, node), (_, check) in states.items() if check in _UNKNOWN]
    return f"waiting for the first health check of {', '.join(waiting)}" if waiting else ""

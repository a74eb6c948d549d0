"""Rules for how clients reach the cluster's backends, and for the limits on their connections."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final

from outlast._internal.deployment.formats.haproxy.editor import add_to_section, replace_text, set_arguments
from outlast._internal.deployment.formats.haproxy.sections import Line, Section
from outlast._internal.deployment.formats.haproxy.words import seconds_of
from outlast._internal.deployment.formats.settings import Edit, FileSetting
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.haproxy import (
    BoundPort,
    HaproxyBackend,
    HaproxyConfig,
    bound_ports,
    routes_of,
    setting_at,
)
from outlast._internal.results.history.duties import SERVES
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.postgres.haproxy.outcomes import for_each_haproxy

_SEPARATING_OPTIONS: Final = ("interface", "namespace", "thread", "process")
"""The ``bind`` options with which two listeners may share an address on purpose."""
_SHORTEST_S: Final = {"connect": 0.1, "check": 0.1, "client": 10, "server": 10, "tunnel": 10}
_LONGEST_WAIT_S: Final = 60


@ReviewRule(
    name="single-proxy",
    title="There is only one HAProxy",
    severity="note",
    summary="The files show only one HAProxy",
    consequence="Clients cannot connect while its host is down.",
    correction="Run a second one, behind a virtual address or in the clients' list of hosts.",
    cost="That takes another host, or an HAProxy on each node.",
    rollout="",
    source="The drill host_power_off on HAProxy's host",
    example=RuleExample(
        cluster="by host",
        files="db[23]/etc/systemd/system-preset/50-stack.preset",
        bad="disable haproxy.service",
        good="enable haproxy.service",
    ),
)
def check_proxy_count(deployment: Deployment) -> Iterator[Problem]:
    """Report a deployment with only one HAProxy, whose host is a single point of failure."""
    if len(deployment.haproxy) != 1:
        return
    if sources := deployment.haproxy[0].sources:
        yield Problem(FileSetting("haproxy", sources[0].file, 1))


@ReviewRule(
    name="haproxy-missing-port",
    title="One of the proxies behind a virtual address lacks a port",
    severity="error",
    summary="This HAProxy does not bind port {port} on {address}, which {other} has for {backend}",
    consequence="That port refuses connections while this host holds {address}.",
    correction="Give every proxy the same ports, bound to all addresses or to {address}.",
    source='HAProxy configuration manual, "bind"; keepalived.conf(5), virtual_ipaddress',
    example=RuleExample(
        cluster="by host",
        files="db3/etc/haproxy/haproxy.cfg",
        bad="    bind 192.0.2.100:5002",
        good="    bind 192.0.2.100:5000",
    ),
    compares_files=True,
    duty=SERVES,
)
def check_missing_ports(deployment: Deployment) -> Iterator[Problem]:
    """Report an HAProxy that lacks a port which at least half of the proxies behind the same virtual address bind."""
    by_host = {haproxy.service.host.name: haproxy for haproxy in deployment.haproxy}
    for instance, peers in deployment.vrrp_peers.items():
        own = by_host.get(instance.keepalived.host_name)
        if own is None or own.reading.rejected or own.alternatives or not own.has_all_files:
            continue
        proxies = [
            by_host[peer.keepalived.host_name] for peer in peers if peer.keepalived.host_name in by_host
        ]
        for address in instance.addresses:
            served = [_backends_at(address, haproxy) for haproxy in proxies]
            reachable = {
                bound.port for bound in own.ports if not deployment.addresses.excludes(bound.host, address)
            }
            for port in sorted({port for ports in served for port in ports} - reachable):
                backends = [ports[port] for ports in served if port in ports]
                if 2 * len(backends) >= len(proxies):
                    at = backends[0].section.at
                    words = {"port": port, "other": at.file, "backend": backends[0].name, "address": address}
                    yield _missing_port(own, port, backends[0], words)


def _missing_port(
    own: HaproxyConfig, port: int, model: HaproxyBackend, words: Mapping[str, object]
) -> Problem:
    """Return the problem that the HAProxy ``own`` does not bind ``port`` on the virtual address.

    A fix that binds all addresses is offered only if ``model``, the other proxy's backend, binds all addresses too.
    """
    bound = next((bound for bound in own.ports if bound.port == port), None)
    if bound is None:
        return Problem(FileSetting("haproxy", own.sources[0].file, 1), words)
    is_open = any(other.port == port and not other.host for other in model.ports)
    fix = replace_text(bound.line.at, f"{bound.host}:{port}", f"*:{port}") if is_open else None
    return Problem(setting_at(bound.line.at), words, fix, is_certain=bound.line.is_certain)


def _backends_at(address: str, haproxy: HaproxyConfig) -> dict[int, HaproxyBackend]:
    """Return the cluster's backends that clients reach at an address, by port."""
    return {
        bound.port: backend
        for backend in haproxy.backends
        for bound in backend.ports
        if bound.host in ("", address)
    }


@ReviewRule(
    name="haproxy-mode",
    title="HAProxy treats PostgreSQL's connections as HTTP",
    severity="error",
    summary="{backend} has mode http",
    consequence="HAProxy rejects PostgreSQL's protocol.",
    correction="Set mode tcp in {backend}.",
    source='HAProxy configuration manual, "mode"; haproxy -c refuses an HTTP frontend with a TCP backend',
    example=RuleExample(cluster="patroni", files="haproxy.cfg", bad="  mode http", good="  mode tcp"),
)
@for_each_haproxy
def check_mode(haproxy: HaproxyConfig, deployment: Deployment) -> Iterator[Problem]:
    """Report a cluster backend, or a frontend of one, that is in HTTP mode instead of TCP mode."""
    for backend in haproxy.backends:
        for section in (backend.section, *backend.frontends):
            if (mode := section.last("mode")) and mode.words[-1] == "http":
                at = setting_at(mode.at, is_certain=mode.is_certain)
                yield Problem(at, {"backend": section.name}, _to_tcp(section, mode))


def _to_tcp(section: Section, mode: Line) -> Edit | None:
    """Return the edit that sets ``mode tcp`` in a section, or None if no edit is offered.

    If the mode is inherited from ``defaults``, the edit adds a line to this section. The ``defaults`` section stays
    unchanged, because other sections may need its mode.
    """
    if mode in section.lines:
        return set_arguments(mode.at, 1, "tcp")
    return add_to_section(section, "mode tcp") if section.at.file == mode.at.file else None


@ReviewRule(
    name="haproxy-shared-port",
    title="Two listeners of HAProxy bind the same port",
    severity="error",
    summary="{key} repeats the address in {other}",
    consequence="The kernel spreads new connections over both listeners.",
    correction="Give each its own port.",
    source='HAProxy configuration manual, "noreuseport"; socket(7), SO_REUSEPORT',
    example=RuleExample(
        cluster="patroni",
        files="haproxy.cfg",
        bad="listen stats\n  mode http\n  bind :5000",
        good="listen stats\n  mode http\n  bind :7000",
    ),
)
@for_each_haproxy
def check_shared_ports(haproxy: HaproxyConfig, deployment: Deployment) -> Iterator[Problem]:
    """Report two sections that bind the same address and port, if either leads to the database cluster.

    HAProxy starts despite the conflict, and the kernel spreads new connections over both listeners.
    """
    own = {port.line.at for backend in haproxy.backends for port in backend.ports}
    seen: dict[tuple[str, int], tuple[Section, BoundPort]] = {}
    for frontend in haproxy.frontends:
        for port in bound_ports(frontend):
            if any(option in port.line.words for option in _SEPARATING_OPTIONS):
                continue
            first_frontend, first = seen.setdefault((port.host, port.port), (frontend, port))
            if first_frontend is not frontend and own & {first.line.at, port.line.at}:
                other = f"{first.line.at.file}:{first.line.at.line}"
                is_certain = first.line.is_certain and port.line.is_certain
                yield Problem(setting_at(port.line.at), {"other": other}, is_certain=is_certain)


@ReviewRule(
    name="haproxy-unreachable",
    title="No port of HAProxy leads to the primary",
    severity="warning",
    summary="No bind, default_backend or use_backend leads to {backend}",
    consequence="Clients do not reach the primary through this file.",
    correction="Send the port for writes to {backend}.",
    source='HAProxy configuration manual, "bind", "default_backend" and "use_backend"',
    example=RuleExample(cluster="patroni", files="haproxy.cfg", bad="  # bind :5000", good="  bind :5000"),
)
@for_each_haproxy
def check_reachable(haproxy: HaproxyConfig, deployment: Deployment) -> Iterator[Problem]:
    """Report a configuration in which no port leads to a backend that selects the primary.

    Nothing is reported if a server uses ``track`` or a backend's name is computed at run time, because clients may
    reach the primary that way.
    """
    writers = [backend for backend in haproxy.backends if backend.selects_primary]
    routes = [line for frontend in haproxy.frontends for line in routes_of(frontend)]
    is_bound = any(frontend.last("bind") for backend in writers for frontend in backend.frontends)
    is_tracked = any("track" in server.options for backend in haproxy.backends for server in backend.servers)
    is_computed = any("%" in line.words[1] or not line.is_certain for line in routes)
    if writers and haproxy.has_all_files and not (is_bound or is_tracked or is_computed):
        yield Problem(setting_at(writers[0].section.at), {"backend": writers[0].name})


@ReviewRule(
    name="haproxy-local",
    title="HAProxy accepts only local clients",
    severity="warning",
    summary="{backend} binds only a loopback address",
    consequence="Clients on other hosts cannot reach it.",
    correction="Bind the host's address, unless all clients are local.",
    cost="Every host that can reach that address can then try to log in.",
    source='HAProxy configuration manual, "bind"',
    example=RuleExample(
        cluster="patroni", files="haproxy.cfg", bad="  bind 127.0.0.1:5000", good="  bind :5000"
    ),
)
@for_each_haproxy
def check_local(haproxy: HaproxyConfig, deployment: Deployment) -> Iterator[Problem]:
    """Report a backend that is bound only to loopback addresses, unless a PgBouncer may be its local client."""
    if deployment.configured("pgbouncer"):
        return
    for backend in haproxy.backends:
        if {deployment.addresses.machine(port.host) for port in backend.ports} == {"localhost"}:
            yield Problem(setting_at(backend.ports[0].line.at), {"backend": backend.name})


@ReviewRule(
    name="nonlocal-bind",
    title="HAProxy binds a virtual address that its host may not hold",
    severity="warning",
    summary="HAProxy binds the virtual address {address}, but no file turns net.ipv4.ip_nonlocal_bind on",
    consequence="HAProxy does not start on a host that does not hold the address.",
    correction="Set net.ipv4.ip_nonlocal_bind to 1, or bind all addresses.",
    cost="Any program on the host can then bind a mistyped address without an error.",
    rollout="Then run sysctl --system, and restart HAProxy.",
    source='ip(7), ip_nonlocal_bind; HAProxy configuration manual, "transparent"',
    example=RuleExample(
        cluster="by host",
        files="db*/etc/sysctl.d/90-vip.conf",
        bad="net.ipv4.ip_nonlocal_bind = 0",
        good="net.ipv4.ip_nonlocal_bind = 1",
    ),
    duty=SERVES,
)
@for_each_haproxy
def check_nonlocal_bind(haproxy: HaproxyConfig, deployment: Deployment) -> Iterator[Problem]:
    """Report an HAProxy that binds a virtual address without ``ip_nonlocal_bind``.

    Only one host holds the address at a time, so the bind fails on the others. The rule applies only if the user
    gave a directory of files for each host, because otherwise the kernel settings are unknown.
    """
    host = haproxy.service.host
    if not deployment.stack.is_by_host or host.allows_nonlocal_bind():
        return
    switch = host.kernel_settings().get("net.ipv4.ip_nonlocal_bind")
    virtual = {
        address for keepalived in deployment.keepalived for address in keepalived.virtual_ipv4_addresses
    }
    virtual -= {str(address.ip) for address in host.addresses}
    for port in haproxy.ports:
        if port.host in virtual and "transparent" not in port.line.words:
            at, fix = (
                (switch, switch.substitute(r"=.*", "= 1")) if switch else (setting_at(port.line.at), None)
            )
            yield Problem(at, {"address": port.host}, fix)


def _timeouts(haproxy: HaproxyConfig) -> Iterator[tuple[Line, float]]:
    """Yield each timeout line that limits the cluster's connections, with its seconds. 0 (no limit) is skipped."""
    for backend in haproxy.backends:
        section = backend.section
        idle = [frontend.last("timeout", "client") for frontend in backend.frontends]
        idle.append(section.last("timeout", "server"))
        if tunnel := section.last("timeout", "tunnel"):
            idle = [tunnel]
        for line in (section.last("timeout", "connect"), section.last("timeout", "check"), *idle):
            if line and (seconds := seconds_of(line.words[-1])):
                yield line, seconds


@ReviewRule(
    name="haproxy-short-timeout",
    title="A timeout of HAProxy is very short",
    severity="warning",
    summary="{key} is only {seconds} s",
    consequence="HAProxy cuts off healthy connections. A value without a unit is in milliseconds.",
    correction="Allow a few seconds to connect and check, and more than the longest query for clients and servers.",
    cost="A connection to a dead host stays open for longer.",
    source='HAProxy configuration manual, "Time format", "timeout server" and "timeout tunnel"',
    example=RuleExample(
        cluster="patroni", files="haproxy.cfg", bad="  timeout server 30", good="  timeout server 30m"
    ),
)
@for_each_haproxy
def check_short_timeouts(haproxy: HaproxyConfig, deployment: Deployment) -> Iterator[Problem]:
    """Report timeouts that are too short even for a healthy server."""
    for line, seconds in _timeouts(haproxy):
        if seconds < _SHORTEST_S[line.words[1]]:
            yield Problem(setting_at(line.at), {"seconds": f"{seconds:g}"})


@ReviewRule(
    name="haproxy-long-timeout",
    title="HAProxy waits very long for a server",
    severity="warning",
    summary="{key} is {seconds} s",
    consequence="HAProxy can wait that long for a server that hangs.",
    correction="Set it to a few seconds.",
    cost="A server that is only slow can be taken out of use.",
    source='HAProxy configuration manual, "timeout connect" and "timeout check"',
    example=RuleExample(
        cluster="patroni", files="haproxy.cfg", bad="  timeout check 5m", good="  timeout check 5s"
    ),
)
@for_each_haproxy
def check_long_timeouts(haproxy: HaproxyConfig, deployment: Deployment) -> Iterator[Problem]:
    """Report a connect or check timeout so long that a hung server is noticed late."""
    for line, seconds in _timeouts(haproxy):
        if line.words[1] in ("connect", "check") and seconds >= _LONGEST_WAIT_S:
            yield Problem(setting_at(line.at), {"seconds": f"{seconds:g}"})


@ReviewRule(
    name="haproxy-few-connections",
    title="HAProxy admits very few connections",
    severity="warning",
    summary="maxconn is only {value}",
    consequence="Further clients wait in a queue.",
    correction="Raise it to match PostgreSQL's max_connections.",
    source='HAProxy configuration manual, "maxconn" of the process, of a frontend and of a server',
    example=RuleExample(cluster="patroni", files="haproxy.cfg", bad="  maxconn 5", good="  maxconn 100"),
)
@for_each_haproxy
def check_connection_limits(haproxy: HaproxyConfig, deployment: Deployment) -> Iterator[Problem]:
    """Report a ``maxconn`` from 1 to 9, which is probably a mistake."""
    process = [section for section in haproxy.sections if section.kind == "global"]
    for backend in haproxy.backends:
        lines = (section.last("maxconn") for section in (*process, *backend.frontends))
        limits = [(line.words[-1], line.at) for line in lines if line]
        limits += [server.options["maxconn"] for server in backend.servers if "maxconn" in server.options]
        for value, at in limits:
            if re.fullmatch("[1-9]", value):
                yield Problem(setting_at(at, value))

"""Rules for HAProxy's health checks of the servers that receive writes, and for what a failed check does."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.formats.haproxy.editor import add_to_section, remove_option, set_option
from outlast._internal.deployment.formats.haproxy.sections import PATRONI_PORT, Section, Server
from outlast._internal.deployment.formats.haproxy.words import seconds_of
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.haproxy import CheckTiming, HaproxyBackend, HaproxyConfig, setting_at
from outlast._internal.deployment.model.nodes import DatabaseNode
from outlast._internal.results.history.duties import SERVES
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.postgres.haproxy.nodes import candidates
from outlast._internal.review.rules.postgres.haproxy.outcomes import for_each_haproxy

_SLOW_S: Final = 30
_SHORTEST_INTERVAL_S: Final = 0.1
_LIKEWISE: Final = " The other servers with the same options probably need that too."
_THIRD_SERVER: Final = "  server db3 10.0.0.3:5432 check port 8008"
_DEFAULT_SERVER: Final = "  default-server inter 1s on-marked-down shutdown-sessions"
_NEVER_UP: Final = "The check fails even while this node is the primary."


def _is_monitored(server: Server) -> bool:
    return bool({"check", "track", "agent-check"} & server.options.keys())


@ReviewRule(
    name="haproxy-unchecked",
    title="HAProxy does not check a server",
    severity="error",
    summary="{key} has no check",
    consequence="It gets writes even while it is a standby or down.",
    correction="Add check to the line.",
    source='HAProxy configuration manual, "check": without it, a server is always available',
    example=RuleExample(
        cluster="patroni", files="haproxy.cfg", bad="  server db3 10.0.0.3:5432 port 8008", good=_THIRD_SERVER
    ),
    duty=SERVES,
)
@for_each_haproxy
def check_unchecked(haproxy: HaproxyConfig, deployment: Deployment) -> Iterator[Problem]:
    """Report a write backend's server that has none of the options ``check``, ``track`` and ``agent-check``.

    A backend's health check does not apply to such a server.
    """
    for backend in haproxy.write_backends:
        for server in backend.servers:
            if not _is_monitored(server) and "disabled" not in server.options:
                is_certain = (
                    server.is_certain and backend.section.path is not None and len(backend.servers) > 1
                )
                yield Problem(
                    setting_at(server.at), fix=set_option(server.at, "check"), is_certain=is_certain
                )


@ReviewRule(
    name="haproxy-sessions",
    title="Connections stay with a server that is down",
    severity="warning",
    summary="{backend} lacks on-marked-down shutdown-sessions",
    consequence="After a failover, open connections stay with the old primary, where they hang or write.",
    correction="Add on-marked-down shutdown-sessions to default-server.",
    cost="A few failed checks of a healthy primary then close all of its connections.",
    source='HAProxy configuration manual, "on-marked-down"',
    example=RuleExample(
        cluster="patroni", files="haproxy.cfg", bad="  default-server inter 1s", good=_DEFAULT_SERVER
    ),
    settled_by="client-without-timeouts",
)
@for_each_haproxy
def check_sessions(haproxy: HaproxyConfig, deployment: Deployment) -> Iterator[Problem]:
    """Report a write backend that does not close its connections to a server that is marked down."""
    for backend in haproxy.write_backends:
        section = backend.section
        if not backend.leads_to_pgpool and any(
            _is_monitored(server) and "on-marked-down" not in server.options for server in backend.servers
        ):
            lines = [line for line in section.lines if line.words[0] in ("default-server", "server")]
            if lines and lines[0].words[0] == "default-server":
                at, fix = lines[0].at, set_option(lines[0].at, "on-marked-down", "shutdown-sessions")
            else:
                at, fix = (
                    section.at,
                    add_to_section(section, "default-server on-marked-down shutdown-sessions"),
                )
            yield Problem(setting_at(at), {"backend": backend.name}, fix)


@ReviewRule(
    name="haproxy-slow-check",
    title="HAProxy is slow to notice a failover",
    severity="warning",
    summary="With this inter, fall and rise, HAProxy needs up to {seconds} s to notice a change of role",
    consequence="That time can add to the downtime of a failover.",
    correction="Use inter 1s fall 3 rise 2.",
    cost="Each node answers more checks, and a stall of a few seconds takes the primary out of use.",
    source="HAProxy's srv_getinter, which chooses between inter, fastinter and downinter",
    example=RuleExample(
        cluster="patroni",
        files="haproxy.cfg",
        bad="  default-server inter 1m on-marked-down shutdown-sessions",
        good=_DEFAULT_SERVER,
    ),
)
@for_each_haproxy
def check_timing(haproxy: HaproxyConfig, deployment: Deployment) -> Iterator[Problem]:
    """Report health checks that are slow to mark the old primary as down or the new primary as up."""
    for backend in haproxy.write_backends:
        for server in backend.servers:
            timing = CheckTiming.of(server)
            seconds, options = timing.time_to_mark_down_s, ["inter", "fastinter", "fall"]
            if timing.time_to_mark_up_s > seconds:
                seconds, options = timing.time_to_mark_up_s, ["downinter", "inter", "fastinter", "rise"]
            if seconds >= _SLOW_S and "check" in server.options:
                at = next(server.options[option][1] for option in options if option in server.options)
                yield Problem(setting_at(at), {"seconds": f"{seconds:g}"})


@ReviewRule(
    name="haproxy-short-interval",
    title="HAProxy checks a server every few milliseconds",
    severity="warning",
    summary="{option} is only {milliseconds} ms",
    consequence="The checks flood the node, and one that takes longer can fail. A value without a unit is in "
    "milliseconds.",
    correction="Give it a unit, as in {option} 1s.",
    source='HAProxy configuration manual, "Time format", "inter" and "timeout check"',
    example=RuleExample(
        cluster="patroni",
        files="haproxy.cfg",
        bad="  default-server inter 1 on-marked-down shutdown-sessions",
        good=_DEFAULT_SERVER,
    ),
)
@for_each_haproxy
def check_short_intervals(haproxy: HaproxyConfig, deployment: Deployment) -> Iterator[Problem]:
    """Report a very short check interval. The interval also limits how long a check may take to connect."""
    checked = (
        server for backend in haproxy.backends for server in backend.servers if "check" in server.options
    )
    for server in checked:
        for option in ("inter", "fastinter", "downinter"):
            seconds = seconds_of(server.option(option))
            if seconds and seconds < _SHORTEST_INTERVAL_S:
                words = {"option": option, "milliseconds": f"{seconds * 1000:g}"}
                yield Problem(setting_at(server.options[option][1]), words)


def _asked_over_http(
    haproxy: HaproxyConfig, deployment: Deployment
) -> Iterator[tuple[HaproxyBackend, Server, DatabaseNode]]:
    """Yield each write-backend server with an HTTP check whose node has Patroni's REST API and may be promoted."""
    for backend, server, node in candidates(haproxy, deployment):
        connect = backend.section.role_step.connect
        is_known = not connect or (connect.is_certain and "addr" not in connect.words)
        if backend.section.path is not None and node.api_port and "check" in server.options and is_known:
            yield backend, server, node


@ReviewRule(
    name="haproxy-check-port",
    title="HAProxy's check does not go to Patroni's port",
    severity="error",
    summary="The check port of {key} is not that of Patroni's REST API, {port}",
    consequence=_NEVER_UP,
    correction="Use check port {port}.",
    source="HAProxy's tcpcheck.c, tcpcheck_eval_connect: the port of the connect rule, the check, or the server",
    example=RuleExample(
        cluster="patroni",
        files="haproxy.cfg",
        bad="  server db3 10.0.0.3:5432 check port 8080",
        good=_THIRD_SERVER,
    ),
    compares_files=True,
    duty=SERVES,
)
@for_each_haproxy
def check_check_ports(haproxy: HaproxyConfig, deployment: Deployment) -> Iterator[Problem]:
    """Report a write backend's HTTP check that does not go to the port of Patroni's REST API.

    If all of a backend's checks go to another port, the finding is usually uncertain: a program that is not in the
    files may answer there.
    """
    for backend, server, node in _asked_over_http(haproxy, deployment):
        section, connect = backend.section, backend.section.role_step.connect
        port, stated = section.check_port(server), connect.word_after("port") if connect else ""
        if port == node.api_port or not (stated or server.option("port") or "0").isdecimal():
            continue
        if node.api_port in map(section.check_port, backend.servers) or port is None:
            is_certain = server.is_certain
        else:
            # No check in this backend goes to the node's API port. The problem is certain only if the check uses
            # Patroni's default port, and the server line points at this node's PostgreSQL port or at a pooler.
            # Otherwise the backend may belong to another cluster.
            is_certain = port == PATRONI_PORT and (server.port == node.port or server.is_pooler)
        fix = None if stated else set_option(server.at, "port", str(node.api_port))
        yield Problem(setting_at(server.at), {"port": node.api_port}, fix, is_certain and server.is_certain)


@ReviewRule(
    name="haproxy-check-tls",
    title="HAProxy's check and Patroni disagree on TLS",
    severity="error",
    summary="The check of {key} and Patroni's restapi.certfile disagree on TLS",
    consequence=_NEVER_UP,
    correction="Use check-ssl with a ca-file if the REST API has a certificate, and not otherwise.{others}",
    source='HAProxy configuration manual, "check-ssl" and "http-check connect"; tcpcheck.c, tcpcheck_eval_connect',
    example=RuleExample(
        cluster="patroni",
        files="haproxy.cfg",
        given=[("db3.yml", "restapi: {", "restapi: {certfile: /etc/patroni/api.pem, ")],
        replaces=_THIRD_SERVER,
        bad=_THIRD_SERVER,
        good=f"{_THIRD_SERVER} check-ssl ca-file /etc/haproxy/ca.pem",
    ),
    compares_files=True,
    duty=SERVES,
)
@for_each_haproxy
def check_tls(haproxy: HaproxyConfig, deployment: Deployment) -> Iterator[Problem]:
    """Report a write backend's HTTP check that uses TLS when Patroni does not, or the reverse.

    A TLS check against a Patroni without a certificate is reported as uncertain, because an environment variable
    that is not in the files may give Patroni a certificate.
    """
    for backend, server, node in _asked_over_http(haproxy, deployment):
        section = backend.section
        if (
            section.check_port(server) == node.api_port
            and _checks_with_tls(section, server) != node.api_has_tls
        ):
            others = _LIKEWISE if _has_twin(section, server) else ""
            is_certain = node.api_has_tls and server.is_certain
            yield Problem(setting_at(server.at), {"others": others}, is_certain=is_certain)


def _has_twin(section: Section, server: Server) -> bool:
    """Return whether another server of the section has the same options."""
    options = [{name: other.option(name) for name in other.options} for other in section.servers]
    return options.count({name: server.option(name) for name in server.options}) > 1


def _checks_with_tls(section: Section, server: Server) -> bool:
    """Return whether a server's health check uses TLS.

    An ``http-check connect`` rule inherits the server's options only if it has the keyword ``default``.
    """
    connect = section.role_step.connect
    if connect and ("ssl" in connect.words or "default" not in connect.words):
        return "ssl" in connect.words
    follows_traffic = not {"port", "addr", "no-check-ssl"} & server.options.keys()
    return "check-ssl" in server.options or (follows_traffic and "ssl" in server.options)


@ReviewRule(
    name="haproxy-check-address",
    title="HAProxy checks one node, and connects to another",
    severity="error",
    summary="The addr of {key} is that of another node",
    consequence="This server gets writes while the other node is the primary.",
    correction="Remove addr.",
    source='HAProxy configuration manual, "addr"',
    example=RuleExample(
        cluster="patroni", files="haproxy.cfg", bad=f"{_THIRD_SERVER} addr 10.0.0.2", good=_THIRD_SERVER
    ),
    compares_files=True,
    duty=SERVES,
)
@for_each_haproxy
def check_check_addresses(haproxy: HaproxyConfig, deployment: Deployment) -> Iterator[Problem]:
    """Report a write backend's server whose ``addr`` option sends its HTTP check to a different node."""
    hosts = {node.host for node in deployment.nodes} - {""}
    for _, server, node in _asked_over_http(haproxy, deployment):
        if deployment.addresses.machine(server.option("addr")) in hosts - {node.host}:
            fix = remove_option(server.options["addr"][1], "addr")
            yield Problem(setting_at(server.at), fix=fix, is_certain=server.is_certain)

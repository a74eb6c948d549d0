"""The review rule for an HAProxy HTTP check that goes to the database port. It needs only HAProxy's configuration."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.formats.haproxy.sections import Section, Server
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.haproxy import HaproxyConfig, setting_at
from outlast._internal.results.history.duties import SERVES
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.postgres.haproxy.nodes import node_of
from outlast._internal.review.rules.postgres.haproxy.outcomes import for_each_haproxy

_DATABASE_PORTS: Final = (5432, 6432)
"""The default ports of PostgreSQL and PgBouncer."""


@ReviewRule(
    name="haproxy-http-to-database",
    title="HAProxy sends its HTTP check to PostgreSQL",
    severity="error",
    summary="The HTTP check of {key} goes to port {port}, as its clients do",
    consequence="PostgreSQL and its poolers do not speak HTTP, so the server is never up.",
    correction="Add the port that answers the check, as in check port 8008 for Patroni.",
    source="HAProxy's tcpcheck.c, tcpcheck_eval_connect: the port of the connect rule, the check, or the server",
    example=RuleExample(
        cluster="patroni",
        files="haproxy.cfg",
        bad="  server db3 10.0.0.3:5432 check port 8008\n  server db4 db4.example.com:5432 check",
        good="  server db3 10.0.0.3:5432 check port 8008",
    ),
    duty=SERVES,
)
@for_each_haproxy
def check_http_to_database(haproxy: HaproxyConfig, deployment: Deployment) -> Iterator[Problem]:
    """Report an HTTP health check that goes to the same port as the client traffic.

    A node whose Patroni port is known is left to the rule haproxy-check-port.
    """
    sections = [backend.section for backend in haproxy.write_backends]
    if not haproxy.backends:
        sections = [section for section in haproxy.sections if section.may_lead_to_patroni]
    for section in sections:
        for server in section.servers:
            node = node_of(server, deployment)
            if not _is_asked_on_own_port(section, server) or (node and node.api_port):
                continue
            is_database = server.port in _DATABASE_PORTS and "addr" not in server.options
            # A backend on a non-database port may be a proxy for Patroni's REST API, and then its check is correct.
            # Assume so if another section already sends its health checks to Patroni.
            if is_database or not any(
                other.asks_patroni for other in haproxy.sections if other is not section
            ):
                yield Problem(
                    setting_at(server.at), {"port": server.port}, is_certain=is_database and server.is_certain
                )


def _is_asked_on_own_port(section: Section, server: Server) -> bool:
    if section.path is None or server.port is None or "check" not in server.options or not server.is_enabled:
        return False
    connect = section.role_step.connect
    if connect and ("addr" in connect.words or not connect.is_certain):
        return False
    stated = (connect.word_after("port") if connect else "") or server.option("port")
    return stated in ("", str(server.port))

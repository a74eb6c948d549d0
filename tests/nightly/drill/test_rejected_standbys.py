"""Clients that seek the primary ask a standby for its role over one session, and still notice its promotion."""

from __future__ import annotations

import select
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from plain_servers import PlainServers, plain_servers
from psycopg import pq

from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.postgres.clients import logins
from outlast._internal.postgres.clients.endpoints import ServerEndpoint, endpoints
from outlast._internal.postgres.clients.logins import Login, RejectedStandbys

pytestmark = pytest.mark.lab

SESSIONS = "SELECT pid FROM pg_stat_activity WHERE application_name = 'outlast' AND query LIKE '%recovery%'"


@pytest.fixture
def servers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[PlainServers]:
    monkeypatch.setattr(logins, "QUICK_LOGIN_NS", 10**12)
    monkeypatch.setattr(logins, "SESSION_NS", 10**12)
    with plain_servers(tmp_path) as running:
        yield running


def standby_config(servers: PlainServers) -> WorkerConfig:
    dsn = f"{servers.dsn('db2')} hostaddr=127.0.0.1 target_session_attrs=read-write"
    nodes = {f"127.0.0.1/{servers.ports['db2']}": "db2"}
    return WorkerConfig("w", "", dsn, 1, nodes=nodes, keeps_standby_sessions=True)


def attempt(endpoint: ServerEndpoint, standbys: RejectedStandbys) -> str:
    """Return the error of one attempt, or "" if it connects."""
    login, status = Login(endpoint, standbys), int(pq.PollingStatus.WRITING)
    while status not in (pq.PollingStatus.OK, pq.PollingStatus.FAILED):
        poller = select.poll()
        is_reading = status == pq.PollingStatus.READING
        poller.register(login.pgconn.socket, select.POLLIN if is_reading else select.POLLOUT)
        assert poller.poll(60_000)
        status = login.poll()
    error = "" if status == pq.PollingStatus.OK else login.error
    login.finish()
    return error


def test_one_session_answers_until_the_standby_stops_or_is_promoted(servers: PlainServers) -> None:
    (endpoint,), standbys = endpoints(standby_config(servers)).hosts, RejectedStandbys()
    rejection = attempt(endpoint, standbys)
    assert "read-only" in rejection
    assert attempt(endpoint, standbys) == rejection
    (session,) = servers.sql(SESSIONS, node="db2")
    assert attempt(endpoint, standbys) == rejection
    assert servers.sql(SESSIONS, node="db2") == [session]

    servers.stop("db2")
    assert "refused" in attempt(endpoint, standbys)
    servers.start("db2")
    assert [attempt(endpoint, standbys), attempt(endpoint, standbys)] == [rejection, rejection]

    servers.sql("SELECT pg_promote()", node="db2")
    assert attempt(endpoint, standbys) == ""


def test_only_a_quick_login_to_a_node_itself_is_replaced(
    servers: PlainServers, monkeypatch: pytest.MonkeyPatch
) -> None:
    config, standbys = standby_config(servers), RejectedStandbys()
    (proxy,) = endpoints(replace(config, nodes={})).hosts
    assert all(attempt(proxy, standbys) for _ in range(3))
    monkeypatch.setattr(logins, "QUICK_LOGIN_NS", 0)
    (node,) = endpoints(config).hosts
    assert all(attempt(node, standbys) for _ in range(3))
    assert servers.sql(SESSIONS, node="db2") == []

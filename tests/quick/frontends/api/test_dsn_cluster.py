"""An external cluster, seen by a user who lacks the privileges to read all of its state."""

from __future__ import annotations

import os
from contextlib import ExitStack
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from psycopg.conninfo import conninfo_to_dict

from outlast._internal.frontends.api.base import ClusterHandle, Limits
from outlast._internal.frontends.api.dsn_cluster import DsnCluster
from outlast._internal.lab.interfaces.base import NodeView, Role
from outlast._internal.postgres.servers.failover_cost import ExpectedLoss
from outlast._internal.postgres.servers.foreign_cluster import HIDDEN, ForeignCluster, as_view

PRIMARY = NodeView("a:1", Role.PRIMARY, "a", 1, None, "running", True)
STANDBY = NodeView("b:1", Role.STANDBY, "b", 1, None, "streaming", True)
UNTOLD = NodeView("walreceiver", Role.STANDBY, "", 0, None, HIDDEN, False)


def look(*nodes: NodeView, missing: str) -> ForeignCluster:
    loss = ExpectedLoss(None, None, None, False, "")
    return ForeignCluster((), not missing, missing, "a:1", nodes, {}, (), {}, None, loss, (), ())


def test_a_standby_hidden_from_the_user_does_not_block_readiness() -> None:
    view = as_view(look(PRIMARY, STANDBY, UNTOLD, missing=f"walreceiver is {HIDDEN}"))
    assert (view.ready, view.missing, [node.name for node in view.nodes]) == (True, "", ["a:1", "b:1"])


def test_a_standby_whose_state_is_unknown_is_not_healthy() -> None:
    unsure = replace(STANDBY, state=HIDDEN, healthy=False)
    view = as_view(look(PRIMARY, unsure, UNTOLD, missing=f"b:1 is {HIDDEN}"))
    assert (view.ready, [node.healthy for node in view.nodes]) == (False, [True, False])


def test_visible_problems_are_reported_despite_a_hidden_standby() -> None:
    down = replace(STANDBY, state="unreachable", healthy=False)
    second = replace(STANDBY, role=Role.PRIMARY, state="running")
    assert (
        as_view(look(PRIMARY, UNTOLD, down, missing=f"walreceiver is {HIDDEN}")).missing
        == "b:1 is unreachable"
    )
    assert as_view(look(PRIMARY, second, missing="several servers accept writes: a, b")).ready is False


def test_a_disconnected_standby_fails_the_lag_assertion_and_an_idle_one_passes() -> None:
    without_manager = replace(STANDBY, healthy=False, sync="async")
    ClusterHandle.assert_lag(
        SimpleNamespace(nodes=(PRIMARY, replace(STANDBY, sync="async"), without_manager)), 5
    )
    gone = replace(STANDBY, state="unreachable", healthy=False)
    with pytest.raises(AssertionError, match=r"unknown.*b:1"):
        ClusterHandle.assert_lag(SimpleNamespace(nodes=(PRIMARY, gone)), 5)


@pytest.fixture
def cluster_at(monkeypatch):
    """Return a function that creates a handle without connecting."""
    for name in [name for name in os.environ if name.startswith("PG")]:
        monkeypatch.delenv(name)
    with ExitStack() as handles:
        yield lambda dsn: handles.push(DsnCluster(dsn, Limits()))


@pytest.mark.parametrize("standby", [STANDBY, replace(STANDBY, lsn=5), UNTOLD])
def test_a_hidden_lag_fails_the_lag_assertion(cluster_at, monkeypatch, standby) -> None:
    seen = look(replace(PRIMARY, lsn=9), standby, missing="")
    monkeypatch.setattr(
        "outlast._internal.frontends.api.dsn_cluster.inspect_cluster", AsyncMock(return_value=seen)
    )
    with pytest.raises(AssertionError, match="pg_monitor"):
        cluster_at("host=a").assert_lag(0)


def test_a_standby_with_a_hidden_lag_passes_if_it_catches_up_in_time(cluster_at, monkeypatch) -> None:
    samples = (
        look(replace(PRIMARY, lsn=lsn + 1), replace(STANDBY, lsn=lsn), UNTOLD, missing="")
        for lsn in range(1, 9)
    )
    monkeypatch.setattr(
        "outlast._internal.frontends.api.dsn_cluster.inspect_cluster", AsyncMock(side_effect=samples)
    )
    cluster_at("host=a").assert_lag()


def test_each_host_keeps_its_hostaddr(cluster_at) -> None:
    cluster = cluster_at("host=a,b,b hostaddr=127.0.0.1,127.0.0.2,127.0.0.3")
    assert conninfo_to_dict(cluster.dsn())["hostaddr"] == "127.0.0.1,127.0.0.2,127.0.0.3"
    assert conninfo_to_dict(cluster.dsn("b:5432"))["hostaddr"] == "127.0.0.2"
    assert cluster.asyncpg("b:5432")["host"] == ["127.0.0.2"]
    assert "hostaddr" not in cluster.dsn(host="other")


def test_the_environment_and_a_service_come_before_the_defaults(cluster_at, monkeypatch, tmp_path) -> None:
    def target(dsn):
        stated = conninfo_to_dict(cluster_at(dsn).dsn())
        return [stated[key] for key in ("host", "port", "user", "dbname")]

    assert target("host=a") == ["a", "5432", "postgres", "postgres"]
    (tmp_path / "services").write_text("[shop]\nhost=b\nport=7\nuser=clerk\ndbname=shop\n")
    monkeypatch.setenv("PGSERVICEFILE", str(tmp_path / "services"))
    for name, value in {"PGPORT": "6", "PGUSER": "app", "PGDATABASE": "orders"}.items():
        monkeypatch.setenv(name, value)
    assert target("host=a") == ["a", "6", "app", "orders"]
    assert target("service=shop") == ["b", "7", "clerk", "shop"]


@pytest.mark.parametrize(("stated", "schema"), [("options=-csearch_path=shop", "shop"), ("", "usual")])
async def test_queries_keep_the_users_options(cluster_at, monkeypatch, stated, schema) -> None:
    connect = AsyncMock()
    monkeypatch.setattr("outlast._internal.frontends.api.base.open_connection", connect)
    monkeypatch.setenv("PGOPTIONS", "-csearch_path=usual")
    await cluster_at(f"host=a {stated}")._connect()
    assert f"search_path={schema}" in connect.call_args.args[0]
    assert "statement_timeout" in connect.call_args.args[0]

"""The API without a cluster: connection strings, lost values and invalid settings."""

from __future__ import annotations

import subprocess
import sys
import uuid
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest
import sqlalchemy
from psycopg.conninfo import conninfo_to_dict

import outlast
from outlast._internal.base.errors import ConfigError, OutlastError
from outlast._internal.frontends.api.acked_writes import describe_missing, values_query
from outlast._internal.frontends.api.connection_info import ConnectionInfo
from outlast._internal.frontends.api.lab_cluster import OwnCluster
from outlast._internal.lab.interfaces.base import RouteView

THREE = ConnectionInfo(
    {"n1": ("127.0.0.1", 5001), "n2": ("127.0.0.1", 5002), "n3": ("127.0.0.1", 5003)},
    "appdb",
    "appuser",
    "/state/my labs/pgpass",
)


def test_a_connection_string_names_all_nodes_and_no_password() -> None:
    found = conninfo_to_dict(THREE.dsn("primary"))
    assert found["port"] == "5001,5002,5003"
    assert (found["target_session_attrs"], found["passfile"]) == ("read-write", "/state/my labs/pgpass")
    assert (found["connect_timeout"], found["tcp_user_timeout"]) == ("2", "5000")
    assert "password" not in found
    assert conninfo_to_dict(THREE.dsn("n2"))["port"] == "5002"
    assert conninfo_to_dict(THREE.dsn("standby", connect_timeout=9))["connect_timeout"] == "9"


def test_sqlalchemy_parses_the_url() -> None:
    url = sqlalchemy.make_url(THREE.url("primary"))
    assert (url.username, url.database, url.password) == ("appuser", "appdb", None)
    assert url.query["host"] == ("127.0.0.1:5001", "127.0.0.1:5002", "127.0.0.1:5003")
    assert url.query["passfile"] == "/state/my labs/pgpass"


def test_an_unknown_role_is_rejected() -> None:
    with pytest.raises(ConfigError, match="neither a role nor a node"):
        THREE.dsn("leader")


@pytest.mark.parametrize(
    ("acknowledged", "held", "once", "said"),
    [
        ([1, 2], [2, 1, 3], False, ""),
        ([1, 2], [2], False, "1 of 2 acknowledged writes are lost: 1"),
        ([], [1], False, "no writes were acknowledged, so data loss cannot be checked"),
        ([1], [1, 1], False, ""),
        ([1], [1, 1], True, "1 value appears more than once: 1"),
        (["00000000-0000-0000-0000-000000000001"], [uuid.UUID(int=1)], False, ""),
        ([("a", 1)], [("a", 1)], False, ""),
        ([("a", 1)], [("a", 2)], False, "1 of 1 acknowledged writes are lost: ('a', 1)"),
    ],
)
def test_lost_and_doubled_values_are_named(
    acknowledged: list[object], held: list[object], once: bool, said: str
) -> None:
    assert describe_missing(acknowledged, held, exactly_once=once) == said


def test_a_long_list_of_lost_values_is_truncated_with_a_count() -> None:
    assert describe_missing(range(100), [], exactly_once=False).endswith("8, 9 and 90 more")


def test_table_names_are_quoted_and_either_a_table_or_a_query_is_required() -> None:
    text = values_query(None, 'shop.order"s', "id").as_string(None)
    assert text == 'SELECT "id" FROM "shop"."order""s"'
    for wrong in ((None, None, None), ("SELECT 1", "t", None), (None, None, "id")):
        with pytest.raises(ConfigError, match="specify the table or query"):
            values_query(*wrong)


@pytest.mark.parametrize(
    ("settings", "said"),
    [
        ({"nodes": 0}, "at least one node"),
        ({"nodse": 3}, "unknown setting"),
        ({"what": "patronia"}, "patroni"),
        ({"name": "Not A Name"}, "invalid lab name"),
        ({"lab": "l", "nodes": 3}, "for a cluster that is already running"),
        ({"dsn": "nonsense"}, "invalid connection string"),
        ({"dsn": "host=a password=secret"}, "must not contain a password"),
        ({"dsn": "host=a,b port=1,2,3"}, "got 3 port values for 2 hosts"),
    ],
)
def test_invalid_settings_are_rejected_without_leaking_a_password(
    settings: dict[str, Any], said: str
) -> None:
    with pytest.raises(OutlastError, match=said) as raised:
        outlast.cluster(**settings)
    assert "secret" not in str(raised.value)


def test_importing_outlast_imports_none_of_its_parts_and_the_name_cluster_is_always_callable() -> None:
    program = (
        "import sys, outlast; assert [m for m in sys.modules if m.startswith('outlast.')] == ['outlast.moved'];"
        "import outlast._internal.lab.clusters.lifecycle; assert callable(outlast.cluster); assert outlast.Cluster;"
        "assert 'OwnCluster' in dir(outlast)"
    )
    subprocess.run([sys.executable, "-c", program], check=True)
    with pytest.raises(AttributeError, match="no attribute 'clutser'"):
        outlast.clutser  # type: ignore[attr-defined]  # noqa: B018


def test_a_url_honours_the_stated_database_user_and_address() -> None:
    url = sqlalchemy.make_url(THREE.url("n1", dbname="other", user="reader", port=6000))
    assert (url.username, url.database, url.query["host"]) == ("reader", "other", "127.0.0.1:6000")


def test_asyncpg_gets_the_tls_settings_but_none_that_only_libpq_knows() -> None:
    info = replace(THREE, others={"sslmode": "verify-full", "sslrootcert": "/ca.pem", "keepalives": "1"})
    assert info.asyncpg("primary")["dsn"] == "postgresql://?sslmode=verify-full&sslrootcert=%2Fca.pem"


def test_asyncpg_warns_of_each_security_requirement_that_it_drops() -> None:
    others = {"require_auth": "scram-sha-256", "channel_binding": "require", "gssencmode": "prefer"}
    with pytest.warns(UserWarning, match="asyncpg cannot enforce") as caught:
        assert "dsn" not in replace(THREE, others=others).asyncpg("primary")
    first, second = (str(warning.message) for warning in caught)
    assert "require_auth=scram-sha-256" in first and "channel_binding=require" in second


@pytest.mark.parametrize(("role", "database"), [("primary", "appdb"), ("standby", "appdb_read")])
def test_a_route_has_its_own_port_and_database(
    role: str, database: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    view = RouteView(f"pgbouncer-{role}", "pgbouncer", f"dbname={database}", 6432)
    monkeypatch.setattr("outlast._internal.frontends.api.lab_cluster.route_to", lambda *_: view)
    endpoints = replace(THREE, entry=(("127.0.0.1", 5000),))
    cluster = SimpleNamespace(running=None, spec=SimpleNamespace(database="appdb"), endpoints=endpoints)
    found = conninfo_to_dict(OwnCluster.route(cluster, "pgbouncer", role))
    assert (found["port"], found["dbname"]) == ("6432", database)

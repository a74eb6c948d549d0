"""Importing haproxy.cfg, pgpool.conf and pgbouncer.ini."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.quick.translate.test_importers import imported
from tests.quick.translate.test_server_files import warnings, write

from outlast._internal.base.errors import ConfigError
from outlast._internal.systems.pgpool.refusals import refusals

BACKENDS = ("backend_hostname0 = 'db1'", "backend_hostname1 = 'db2'")


def backend(name: str, check: str, *servers: str) -> str:
    lines = (f"  server {server.partition(':')[0]} {server}" for server in servers)
    return "\n".join((f"backend {name}", f"  {check}", *lines))


def patroni(name: str, path: str, *hosts: str) -> str:
    return backend(name, f"option httpchk GET {path}", *(f"{host} check port 8008" for host in hosts))


def names(file: Path) -> list[str]:
    return [node.name for node in imported(file).spec.nodes]


@pytest.mark.parametrize(
    "other",
    [
        backend("web", "mode http", "w1:8081 check"),
        backend("primary", "option mysql-check", "m1:3310 check"),
        backend("cache", "option tcp-check", "r1:6379 check"),
        backend("patroni_etcd", "mode tcp", "e1:2379 check"),
        backend("patroni_api", "option httpchk /leader", "api:8008 check"),
        backend("pg_pools", "mode tcp", "pool1:6432 check"),
    ],
)
def test_only_postgresql_backends_give_nodes(tmp_path: Path, other: str) -> None:
    file = write(tmp_path, "h.cfg", other, patroni("db", "/primary", "a:5432", "b:5432"))
    alone = write(tmp_path, "alone.cfg", patroni("db", "/primary", "a:5432", "b:5432"))
    assert (names(file), warnings(file)) == (["a", "b"], warnings(alone))


def test_a_backend_of_unknown_kind_is_left_out_with_a_warning(tmp_path: Path) -> None:
    other = backend("queue", "mode tcp", "q:7777")
    file = write(tmp_path, "h.cfg", other, patroni("db", "/primary", "a:5432", "b:5432"))
    assert names(file) == ["a", "b"] and "are not imported as nodes" in warnings(file)


def test_a_check_that_asks_no_manager_warns_and_a_backup_is_a_standby(tmp_path: Path) -> None:
    file = write(
        tmp_path, "h.cfg", backend("db", "option pgsql-check", "a:5432 check backup", "b:5432 check")
    )
    spec = imported(file).spec
    assert (spec.system, spec.primary().name) == ("streaming", "b")
    assert "may not distinguish a primary from a standby" in warnings(file)


def test_a_backend_inherits_from_its_own_defaults_and_its_lines_win(tmp_path: Path) -> None:
    file = write(
        tmp_path,
        "h.cfg",
        "defaults db\n timeout connect 7s\n timeout server 9m\n default-server inter 5s fall 9",
        " option httpchk /primary",
        "defaults web\n mode http\n timeout connect 1s\n timeout client 5s",
        "backend writes from db\n timeout server 2h\n default-server fall 4 check port 8008",
        " server a a:5432\n server b b:5432",
    )
    spec = imported(file).spec
    own = spec.haproxy
    assert spec.system == "patroni"
    assert (own.timeout_connect, own.timeout_queue, own.timeout_server) == ("7s", "7s", "2h")
    assert (own.timeout_client, own.inter, own.downinter, own.fall) == ("0", "5s", "5s", 4)


def test_a_node_in_several_backends_is_one_and_two_ports_of_a_host_are_two(tmp_path: Path) -> None:
    pooled = patroni("pooled", "/replica", "a:6432", "b:6432")
    assert names(write(tmp_path, "h.cfg", pooled, patroni("db", "/", "a:5432", "b:5432"))) == ["a", "b"]
    one_host = "backend db\n server a docker:5433\n server b docker:5434"
    assert names(write(tmp_path, "h.cfg", one_host)) == ["a", "b"]
    one_label = "backend writes\n server pg one:5432\nbackend reads\n server pg two:5432"
    assert names(write(tmp_path, "h.cfg", one_label)) == ["one", "two"]


def test_a_fixed_list_of_standbys_gets_a_primary(tmp_path: Path) -> None:
    file = write(tmp_path, "h.cfg", backend("replicas", "option tcp-check", "a:5432 check", "b:5432 check"))
    spec = imported(file).spec
    assert len(spec.nodes) == 3 and spec.primary().name not in ("a", "b")
    assert "a primary is added" in warnings(file)


def test_two_clusters_in_one_file_need_a_choice(tmp_path: Path) -> None:
    shop, crm = patroni("shop", "/primary", "a:5432", "b:5432"), patroni("crm", "/primary", "c:5432")
    with pytest.raises(ConfigError, match="2 clusters: shop, crm"):
        imported(write(tmp_path, "h.cfg", shop, crm))


def test_a_server_template_gives_a_node_for_each_slot_and_a_warning(tmp_path: Path) -> None:
    file = write(
        tmp_path, "h.cfg", "backend db\n option httpchk\n server-template pg 4 db:5432 check port 8008"
    )
    assert names(file) == ["pg1", "pg2", "pg3", "pg4"] and "--nodes" in warnings(file)


def test_pgpool_takes_the_last_line_current_names_and_its_own_defaults(tmp_path: Path) -> None:
    file = write(
        tmp_path,
        "pgpool.conf",
        *BACKENDS,
        "health_check_period = 0",
        "health_check_period = 1min",
        "backend_flag1 = 'ALWAYS_MASTER'",
        "fail_over_on_backend_error = off",
    )
    spec = imported(file).spec
    assert (spec.pgpool["health_check_period"], spec.pgpool["health_check_timeout"]) == ("60", "20")
    assert (spec.pgpool["backend_flag1"], spec.primary().name) == ("ALWAYS_PRIMARY", "db2")
    assert spec.pgpool["failover_on_backend_error"] == "off"


def test_a_flag_that_pgpool_does_not_know_is_refused() -> None:
    assert "ALWAYS_PRIMARY" in refusals({"backend_flag0": "ALWAYS_MASTER"})["backend_flag0"]


def test_pgpool_without_health_checks_gets_none_and_a_warning(tmp_path: Path) -> None:
    file = write(tmp_path, "pgpool.conf", *BACKENDS)
    assert imported(file).spec.pgpool["health_check_period"] == "0"
    assert "health_check_period is 0" in warnings(file) and "never promotes a standby" in warnings(file)


@pytest.mark.parametrize("line", ["backend_clustering_mode = 'snapshot_isolation'", "replication_mode = on"])
def test_a_clustering_mode_without_standbys_is_refused(tmp_path: Path, line: str) -> None:
    with pytest.raises(ConfigError, match="only streaming_replication"):
        imported(write(tmp_path, "pgpool.conf", *BACKENDS, line))


@pytest.mark.parametrize(
    "members",
    ["hostname0='x'\nhostname1='y'\nhostname2='z'", "other_pgpool_hostname0='y'\nother_pgpool_hostname1='z'"],
)
def test_each_member_of_a_watchdog_is_a_pgpool(tmp_path: Path, members: str) -> None:
    spec = imported(write(tmp_path, "pgpool.conf", *BACKENDS, "use_watchdog = on", members)).spec
    assert [service.kind for service in spec.services] == ["pgpool"] * 3
    assert (len(spec.nodes), spec.pgpool["wd_interval"]) == (2, "10")


def test_pgpool_before_repmgr_gives_the_nodes_of_a_repmgr_cluster(tmp_path: Path) -> None:
    conf = write(tmp_path, "repmgr.conf", "node_name=db1", "conninfo='host=db1'", "failover=automatic")
    pool = write(tmp_path, "pgpool.conf", *BACKENDS)
    spec = imported(conf, pool).spec
    assert (spec.system, [dict(node.tags) for node in spec.nodes]) == ("repmgr", [{}, {}])
    assert "does not run Pgpool-II" in warnings(conf, pool)


def test_pgbouncer_follows_includes_and_the_database_overrides_the_general_setting(tmp_path: Path) -> None:
    write(tmp_path, "more.ini", "query_timeout = 2")
    write(tmp_path, "databases.ini", "[databases]", "shop = host=db pool_mode=transaction pool_size=7")
    file = write(
        tmp_path,
        "pgbouncer.ini",
        "%include /etc/pgbouncer/databases.ini",
        "[pgbouncer]\npool_mode = session\nquery_timeout = 1\n%include more.ini",
    )
    spec = imported(file).spec
    own = spec.pgbouncer
    assert (spec.database, own["pool_mode"], own["default_pool_size"]) == ("shop", "transaction", "7")
    assert (own["query_timeout"], own["server_login_retry"]) == ("2", "15")


def test_settings_follow_a_backend_that_the_import_renumbers(tmp_path: Path) -> None:
    lines = (
        "backend_hostname0 = 'db1'",
        "backend_hostname2 = 'db2'",
        "health_check_timeout1 = 3",
        "health_check_period2 = 7",
        "database_redirect_preference_list = 'shop:primary,reports:2(0.5)'",
    )
    settings = imported(write(tmp_path, "pgpool.conf", *lines)).spec.pgpool
    assert str(settings["health_check_period1"]) == "7"
    assert not {"health_check_timeout1", "health_check_period2"} & settings.keys()
    assert settings["database_redirect_preference_list"] == "shop:primary,reports:1(0.5)"

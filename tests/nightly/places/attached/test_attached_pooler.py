"""An attached cluster behind a real PgBouncer in transaction mode, with an ordinary role that owns tables."""

from __future__ import annotations

import asyncio
import json
import re
import signal
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import psycopg
import pytest
from plain_servers import _AS_USER, PlainServers, _free_port, plain_servers
from program import Done, outlast
from skips import needs
from strangers import write_json
from waiting import until

from outlast._internal.base.errors import UnavailableError
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.places.attached import other_writers
from outlast._internal.places.attached.attachment import attach, unrecorded
from outlast._internal.places.attached.discovery import discover
from outlast._internal.places.attached.session import _QUALIFIED
from outlast._internal.results.history.reading import live_counts, read_ops

pytestmark = [pytest.mark.lab, needs("pgbouncer")]

TABLES = [
    "orders",
    "outlast_connections",
    *(table for name in _QUALIFIED for table in WORKLOADS[name].tables),
]


def answers(dsn: str) -> bool:
    try:
        psycopg.connect(dsn).close()
    except psycopg.OperationalError:
        return False
    return True


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[PlainServers]:
    """The role's own tables have the names of Outlast's, and one row each."""
    with plain_servers(tmp_path_factory.mktemp("servers")) as running:
        tables = (f"CREATE TABLE {table} AS SELECT 1::bigint AS id" for table in TABLES)
        running.sql("GRANT CREATE ON SCHEMA public TO app", "SET ROLE app", *tables)
        yield running


@pytest.fixture(scope="module")
def pooled(servers: PlainServers, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The connection string of a PgBouncer that accepts no startup options."""
    port, folder = _free_port(), tmp_path_factory.mktemp("pooler")
    (folder / "users").write_text('"app" ""\n')
    (folder / "pooler.ini").write_text(
        f"[databases]\n* = host=127.0.0.1 port={servers.ports['db1']}\n[pgbouncer]\nlisten_addr = 127.0.0.1\n"
        f"listen_port = {port}\nunix_socket_dir =\nauth_type = trust\nauth_file = {folder}/users\n"
        "pool_mode = transaction\n"
    )
    dsn = f"{servers.dsn('db1')} port={port}"
    with subprocess.Popen([*_AS_USER, "pgbouncer", "-q", str(folder / "pooler.ini")]) as pooler:
        try:
            until(lambda: answers(dsn), "PgBouncer")
            yield dsn
        finally:
            pooler.kill()


def assert_tables_are_untouched(servers: PlainServers) -> None:
    rows = " UNION ALL ".join(f"SELECT * FROM public.{table}" for table in TABLES)
    assert servers.sql(rows) == [(1,)] * len(TABLES)


@pytest.mark.parametrize("name", _QUALIFIED)
def test_a_workload_names_the_schema_in_every_statement(
    servers: PlainServers, pooled: str, name: str, tmp_path: Path
) -> None:
    workload = WORKLOADS[name]
    own = ("CREATE SCHEMA IF NOT EXISTS own AUTHORIZATION app", "SET ROLE app", "SET search_path = own")
    servers.sql(*own, *workload.setup)
    params = {parameter.name: parameter.default for parameter in workload.parameters}
    worker = workload.worker(
        WorkerConfig("w", str(tmp_path), pooled, 2, name, prepared=False, params=params, schema="own")
    )
    with ThreadPoolExecutor(1) as thread:
        running = thread.submit(worker.run)
        try:
            until(lambda: live_counts(tmp_path)[0].ok >= 50, "50 operations")
        finally:
            worker.stop()
        running.result()
    assert not [error for error in read_ops(tmp_path).error_names if error.startswith("42")]
    assert_tables_are_untouched(servers)


def test_only_a_workload_that_names_the_schema_runs_through_the_pooler(
    servers: PlainServers, pooled: str
) -> None:
    found = asyncio.run(discover([servers.dsn()], "pooled"))
    cluster = asyncio.run(attach(replace(found, clients=pooled), ["load"]))
    try:
        done = outlast("load", "append", "--lab", "pooled", "--duration=2s", "--rate=20/s", "--json")
        refused = outlast("load", "pgbench", "--lab", "pooled", "--duration=2s")
    finally:
        asyncio.run(cluster.lab.destroy())
    report = json.loads(done.out)
    assert report["acked_writes"] > 0
    assert report["connections"]["refused"] == 0
    assert "cannot be confined to the schema outlast_load" in refused.err
    assert_tables_are_untouched(servers)


def test_a_writer_is_refused_unless_it_is_allowed_and_a_reader_is_not(
    servers: PlainServers, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(other_writers, "WATCH_S", 0.5)
    found = asyncio.run(discover([servers.dsn()], "own"))

    def check(*allow: str) -> None:
        asyncio.run(other_writers.refuse_other_writers(unrecorded(replace(found, allow=allow))))

    with psycopg.connect(servers.dsn("db1")) as application:
        application.execute("SELECT * FROM orders")
        check()
        application.execute("UPDATE orders SET id = 1")
        with pytest.raises(UnavailableError, match="a session of app"):
            check()
        application.commit()
        application.autocommit = True
        application.execute("UPDATE orders SET id = 1")
        with pytest.raises(UnavailableError, match="a session of app"):
            check()
        check("other-writers")


@pytest.mark.parametrize(
    ("counts", "evidence"), [((0, 9, 9, 9), ""), ((0, 9, 9, 10), "rows keep changing in shop")]
)
async def test_another_databases_counters_must_move_twice(
    monkeypatch: pytest.MonkeyPatch, counts: tuple[int, ...], evidence: str
) -> None:
    remaining = iter(counts)

    async def counters(*_arguments: object) -> list[tuple[str, int, bool]]:
        return [("shop", next(remaining), False)]

    monkeypatch.setattr(other_writers, "WATCH_S", 0)
    monkeypatch.setattr(other_writers, "fetch_within", counters)
    assert await other_writers._evidence(None) == evidence


def test_the_hint_about_a_database_of_its_own_covers_the_poolers_entry(tmp_path: Path) -> None:
    port, config = _free_port(), tmp_path / "pooler.ini"
    (tmp_path / "users").write_text('"postgres" ""\n')
    drill = {"name": "writes", "workload": {"append": {"clients": 1, "rate": 20}}, "duration": 1}

    def run_workload(database: str) -> Done:
        nodes = [{"name": name, "host": "127.0.0.1", "port": own} for name, own in servers.ports.items()]
        clients = f"host=127.0.0.1 port={port} user=postgres dbname={database}"
        document = {"name": "shop", "nodes": nodes, "user": "postgres", "database": database}
        file = write_json(tmp_path / "shop.json", document | {"clients": clients, "allow": ["load"]})
        assert outlast("attach", file).code == 0
        return outlast("drill", write_json(tmp_path / "writes.json", drill), "--lab", "shop")

    with plain_servers(tmp_path) as servers:
        servers.sql("CREATE PUBLICATION feed FOR ALL TABLES")
        entry = f"host=127.0.0.1 port={servers.ports['db1']}"
        config.write_text(
            f"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\nauth_type = trust\n"
            f"auth_file = {tmp_path}/users\n[databases]\npostgres = {entry} dbname=postgres\n"
        )
        with subprocess.Popen([*_AS_USER, "pgbouncer", "-q", str(config)]) as pooler:
            try:
                until(lambda: answers(f"host=127.0.0.1 port={port} user=postgres"), "PgBouncer")
                hint = " ".join(run_workload("postgres").err.split())
                servers.sql(re.findall(r"CREATE DATABASE[^,]+", hint)[0])
                servers.settle()
                ((name, option),) = re.findall(
                    r"entry for (\w+) under \[databases\].*? with (dbname=\w+)", hint
                )
                config.write_text(f"{config.read_text()}{name} = {entry} {option}\n")
                pooler.send_signal(signal.SIGHUP)
                done = run_workload(name)
                assert done.code == 0, done
            finally:
                pooler.kill()
                outlast("detach", "shop")

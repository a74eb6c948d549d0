"""An attached cluster behind a real PgBouncer in transaction mode, with an ordinary role that owns tables."""

from __future__ import annotations

import asyncio
import json
import subprocess
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest
from plain_servers import _AS_USER, PlainServers, _free_port, plain_servers
from program import outlast
from skips import needs
from waiting import until

from outlast.clusters import lookup
from outlast.errors import UnavailableError
from outlast.plugins.attached import _other_writers
from outlast.plugins.attached.session import _QUALIFIED
from outlast.workloads import WORKLOADS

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


@pytest.fixture
def lab(servers: PlainServers, tmp_path: Path) -> Iterator[str]:
    port, file = _free_port(), tmp_path / "pooled.yaml"
    (tmp_path / "users").write_text('"app" ""\n')
    (tmp_path / "pooler.ini").write_text(
        f"[databases]\n* = host=127.0.0.1 port={servers.ports['db1']}\n[pgbouncer]\nlisten_addr = 127.0.0.1\n"
        f"listen_port = {port}\nunix_socket_dir =\nauth_type = trust\nauth_file = {tmp_path}/users\n"
        "pool_mode = transaction\n"
    )
    with subprocess.Popen([*_AS_USER, "pgbouncer", "-q", str(tmp_path / "pooler.ini")]) as pooler:
        try:
            until(lambda: answers(f"{servers.dsn('db1')} port={port}"), "PgBouncer")
            assert outlast("attach", servers.dsn(), "--name", "pooled", "--out", str(file)).code == 0
            file.write_text(f"{file.read_text()}clients: host=127.0.0.1 port={port}\n")
            assert outlast("attach", str(file), "--allow", "load").code == 0
            yield "pooled"
        finally:
            pooler.kill()
            outlast("detach", "pooled")


def test_each_qualified_workload_names_the_schema_of_every_table(servers: PlainServers, lab: str) -> None:
    drill = Path(lookup.open_lab(lab, lookup.LOOK).folder, "all.json")
    workloads = {name: {"rate": "20/s", "clients": 1} for name in _QUALIFIED}
    drill.write_text(json.dumps({"name": "all", "duration": "2s", "workload": workloads}))
    report = json.loads(outlast("drill", str(drill), "--lab", lab, "--json").out)
    assert report.get("acked_writes"), report
    assert not [check for check in report["checks"] if check["verdict"] == "fail"]
    for table in TABLES:
        assert servers.sql(f"SELECT * FROM public.{table}") == [(1,)]


def test_a_workload_that_cannot_name_the_schema_is_refused(lab: str) -> None:
    done = outlast("load", "pgbench", "--lab", lab, "--duration", "2s")
    assert done.code != 0
    assert "cannot be confined to the schema outlast_load" in done.err


def test_a_writer_is_refused_unless_it_is_allowed_and_a_reader_is_not(
    servers: PlainServers, lab: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_other_writers, "WATCH_S", 0.5)

    def check() -> None:
        asyncio.run(_other_writers.refuse_other_writers(lookup.attach(lab)))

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
        assert outlast("attach", lab, "--allow", "other-writers").code == 0
        check()

"""Labs that load the user's SQL files and real dumps."""

from __future__ import annotations

import asyncio
import os
import subprocess
from pathlib import Path

import psycopg
import pytest
from program import outlast, outlast_in_process

from outlast._internal.frontends import api
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.hosts.state import labs_folder
from outlast._internal.postgres.builds.install import find
from outlast._internal.postgres.servers.baseline import take_baseline

pytestmark = pytest.mark.lab

SCHEMA = """
BEGIN;
CREATE SCHEMA {0} AUTHORIZATION "Shop Owner";
CREATE TABLE {0}.orders (id serial PRIMARY KEY, note text);
ALTER TABLE {0}.orders OWNER TO "Shop Owner";
GRANT SELECT ON {0}.orders TO reports, audit;
COMMIT;
CREATE FUNCTION {0}.total() RETURNS bigint BEGIN ATOMIC SELECT count(*) FROM {0}.orders; END;
ALTER FUNCTION {0}.total() OWNER TO postgres;
REVOKE ALL ON FUNCTION {0}.total() FROM PUBLIC;
INSERT INTO {0}.orders (note) SELECT E'é;\\n\\\\.' FROM generate_series(1, 20000);
CREATE MATERIALIZED VIEW {0}.totals AS SELECT {0}.total();
ALTER MATERIALIZED VIEW {0}.totals OWNER TO dba;
REFRESH MATERIALIZED VIEW {0}.totals;
"""
GLOBALS = """
CREATE ROLE "Shop Owner";
CREATE ROLE postgres;
ALTER ROLE postgres PASSWORD 'another';
ALTER DATABASE production SET work_mem = '7MB';
CREATE SUBSCRIPTION feed CONNECTION 'host=127.0.0.1' PUBLICATION feed;
"""
FORMATS = {
    "plain": ["--create", "--clean"],
    "gzipped": ["-Z1", "--rows-per-insert=500"],
    "custom": ["-Fc"],
    "tar": ["-Ft"],
    "directory": ["-Fd"],
}


def test_every_format_of_a_newer_pg_dump_is_loaded_replicated_and_usable(tmp_path: Path) -> None:
    (script := tmp_path / "shop.sql").write_text(GLOBALS + "".join(map(SCHEMA.format, FORMATS)))
    with api.cluster("streaming", nodes=1, sync="off", ports={}, database="shop", data=str(script)) as source:
        for name, options in FORMATS.items():
            dump = [find(18).program("pg_dump"), *options, "-n", name, "-f", tmp_path / name, source.dsn()]
            subprocess.run(dump, check=True)
    dumps = [os.fspath(tmp_path / name) for name in FORMATS]
    with api.cluster("streaming", nodes=2, sync="off", ports={}, version=16, data=dumps) as cluster:
        with psycopg.connect(cluster.dsn("standby")) as db:
            for name in FORMATS:
                query = (
                    f"SELECT DISTINCT pg_is_in_recovery(), note, (SELECT {name}.total()) FROM {name}.orders"
                )
                assert db.execute(query).fetchall() == [(True, "é;\n\\.", 20000)]
        with psycopg.connect(cluster.dsn()) as db:
            settings = "SELECT current_setting('is_superuser'), current_setting('work_mem')"
            assert db.execute(settings).fetchone() == ("off", "7MB")
            for name in FORMATS:
                db.execute(f"ALTER TABLE {name}.orders ADD paid bool")
                assert db.execute(f"INSERT INTO {name}.orders DEFAULT VALUES RETURNING id").fetchone() == (
                    20001,
                )
        before = asyncio.run(take_baseline(lookup.attach(cluster.name)))  # decides whether a lab is reused
        with psycopg.connect(cluster.dsn()) as db:
            db.execute("UPDATE plain.orders SET paid = true WHERE id = 1")
        after = asyncio.run(take_baseline(lookup.attach(cluster.name)))
        assert [kind for kind, _ in after.facts["the database"] - before.facts["the database"]] == ["tables"]
        lab = ("--lab", cluster.name)
        assert "(PostgreSQL) 16." in outlast("psql", *lab, "--", "--version").out
        assert "(PostgreSQL) 16." in outlast("exec", *lab, "pg-node-2", "--", "pg_dump", "--version").out
        (drill := tmp_path / "drill.yaml").write_text("cluster: {data: shop.sql}\nduration: 5s")
        refused = outlast_in_process("drill", str(drill), *lab)
        assert (refused.code, "only when a lab starts" in refused.err) == (64, True)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("CREATE TABLE t (\n  a int, -- first\n  b txet);", ':3: type "txet" does not exist'),
        (
            "CREATE TABLE t (a int);\nCOPY t FROM stdin;\n1\nx\n\\.\n",
            ":4: invalid input syntax for type integer",
        ),
        ("\nBEGIN;\nCREATE TABLE t ();", ":2: the transaction that starts here is never committed"),
        ("\nCREATE EXTENSION no_such_extension;", ":2: PostgreSQL"),
    ],
)
def test_an_error_names_its_line_and_leaves_no_lab(text: str, message: str, tmp_path: Path) -> None:
    (script := tmp_path / "shop.sql").write_text(text)
    done = outlast(
        "up", "streaming", *(f"--set={one}" for one in ("nodes=1", "sync=off", "ports={}", f"data={script}"))
    )
    assert done.code == 64, done.err
    assert f"{script}{message}" in done.err
    assert [*labs_folder().iterdir()] == []


def test_writes_into_the_roles_own_schema_are_not_lost(tmp_path):
    (script := tmp_path / "schema.sql").write_text("CREATE SCHEMA shop AUTHORIZATION shop;")
    (drill := tmp_path / "calm.yaml").write_text(
        f"cluster: {{system: streaming, nodes: 2, user: shop, data: {script}}}\n"
        "workload: {append: {clients: 1, rate: 20/s}}\nduration: 2s\n"
    )
    report = outlast("drill", str(drill), "--json").json
    assert (report.get("verdict"), report.get("acked_lost")) == ("pass", 0), report
    assert report["acked_writes"] > 0

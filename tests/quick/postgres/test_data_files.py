"""The user's data files, as far as they are read before a lab starts."""

from __future__ import annotations

import gzip
import json
from pathlib import Path

import pytest
from program import outlast_in_process

from outlast._internal.base.config import load_cluster, load_drill, read_stored_cluster, to_document
from outlast._internal.base.errors import ConfigError
from outlast._internal.lab.clusters.export_coverage import Coverage, not_exported
from outlast._internal.postgres.builds.extensions import extension_advice
from outlast._internal.postgres.own_data.check import check_data
from outlast._internal.postgres.own_data.script import SqlScript
from outlast._internal.postgres.own_data.source import DataFile


def statements(path: Path, content: bytes) -> list[tuple[int, str]]:
    path.write_bytes(content)
    file = DataFile.at(path)
    with file.lines() as lines:
        return [(statement.line, statement.text) for statement in SqlScript(file, lines)]


@pytest.mark.parametrize(
    "text",
    [
        "SELECT 'a;''b', 'c\\', \"d;\"\"\", a$b$c, date'\\'",
        "SELECT E'a''\\';\n\\\\'",
        "DO $x$ $$;\n\\! -- $x$",
        "CREATE RULE r AS ON INSERT TO t DO (SELECT 1; SELECT 2)",
        "CREATE FUNCTION f() RETURNS int BEGIN\nATOMIC SELECT CASE WHEN t.end THEN 1 END AS end; SELECT 2; END",
        "BEGIN",
    ],
)
def test_a_statement_ends_at_its_own_semicolon(text: str, tmp_path: Path) -> None:
    script = f"-- it's;\n/* a /* ; */\n' */ ;{text}; END"
    assert statements(tmp_path / "a", script.encode()) == [(3, text), (3 + text.count("\n"), "END")]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("ending", ["\n", "\r\n"])
def test_rows_are_not_statements_however_the_file_was_saved(
    encoding: str, ending: str, tmp_path: Path
) -> None:
    content = ending.join(["COPY t (a) FROM stdin;", "it's; \\N", "\\.", "SELECT 'é';"]).encode(encoding)
    for saved in (content, gzip.compress(content)):
        assert statements(tmp_path / "a", saved) == [(1, "COPY t (a) FROM stdin"), (4, "SELECT 'é'")]


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (None, ": cannot read the data file: No such file"),
        (b"-- nothing\n", ": the file contains no SQL statements"),
        (b"SELECT 1;\n\\! true\n", ":2: the psql command \\! is not supported"),
        (b"\\set ON_ERROR_STOP off\n", ":1: the psql command \\set is not supported"),
        (b"\\connect shop me 127.0.0.1\n", ":1: \\connect may name only a database"),
        (b"\\c postgresql://me:hunter2@127.0.0.1/shop\n", ":1: \\connect may name only a database"),
        (b"\\c a\nSELECT 1;\n\\c b\nSELECT 1;", ":4: the file fills several databases (a, b)"),
        (b"COPY t FROM PROGRAM 'true';", ":1: only COPY ... FROM stdin"),
        (b"\nCOPY t FROM stdin;\n1\n", ":2: the rows of this COPY never end"),
        (b"SELECT\n'a;\n\n", ":2: the quoted text that starts here never ends"),
        (
            gzip.compress(b"SELECT 1;" * 999, mtime=0)[:-9],
            ": cannot read the data file: Compressed file ended",
        ),
        (
            b"PGDMP\x01\x63\x00\x04\x08\x01",
            ": cannot read the archive: pg_restore: error: unsupported version",
        ),
        (b"\x28\xb5\x2f\xfd", ": the file must be decompressed first"),
    ],
)
def test_a_file_that_cannot_be_loaded_is_refused(content: bytes | None, message: str, tmp_path: Path) -> None:
    path = tmp_path / "shop.sql"
    if content is not None:
        path.write_bytes(content)
    done = outlast_in_process("validate", "streaming", "--set", f"data={path}")
    assert done.code == 64
    assert f"{path}{message}" in done.err
    assert "hunter2" not in done.err


def test_a_foreign_server_is_refused_where_the_network_is_open(tmp_path: Path) -> None:
    (path := tmp_path / "a.sql").write_text('\nCREATE EXTENSION IF NOT EXISTS "postgres_fdw";')
    assert check_data(load_cluster("streaming", [f"data={path}"])) == {"postgres_fdw": f"{path}:2"}
    with pytest.raises(ConfigError, match="a docker lab can reach your network"):
        check_data(load_cluster("streaming", [f"data={path}", "runtime=docker"]))


def test_paths_start_at_the_file_that_names_them(tmp_path: Path) -> None:
    (cluster := tmp_path / "cluster.yaml").write_text("system: streaming\ndata: [a.sql, /b.sql]")
    (drill := tmp_path / "drill.yaml").write_text("cluster: {data: c.sql}\nduration: 5s")
    assert load_cluster(cluster).sections["data"] == (f"{tmp_path}/a.sql", "/b.sql")
    assert load_cluster("patroni", needs=load_drill(drill).cluster).sections["data"] == (f"{tmp_path}/c.sql",)
    assert load_cluster(cluster, ["data=d.sql"]).sections["data"] == (f"{Path.cwd()}/d.sql",)


def test_a_cluster_is_read_and_exported_without_its_files(tmp_path: Path) -> None:
    spec = load_cluster("streaming", ["data=gone.sql"])
    (stored := tmp_path / "cluster.json").write_text(json.dumps(to_document(spec)))
    assert read_stored_cluster(stored) == spec
    assert not_exported(spec, Coverage())["data"] == "no data is exported"


@pytest.mark.parametrize("name", ["postgis", "no_such_extension"])
def test_no_download_is_advised_for_an_extension_that_it_lacks(name: str) -> None:
    advice = extension_advice(name, load_cluster("streaming"))
    assert f"--set extensions={name}" in advice
    assert "outlast install postgresql" not in advice

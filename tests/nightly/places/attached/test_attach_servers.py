"""``attach``, ``doctor`` and ``load`` on real servers: their mode, their refusals, and attaching again."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import psycopg
import pytest
from plain_servers import PlainServers, plain_servers
from program import outlast, outlast_in_process

from outlast._internal.assess.sources.subject import read_subject
from outlast._internal.base.config import to_document
from outlast._internal.places.attached.attachment import read_file
from outlast._internal.places.attached.local_copy import PARAMETERS
from outlast._internal.postgres.section import POSTGRESQL
from outlast._internal.postgres.servers.foreign_cluster import as_view, inspect_cluster
from outlast._internal.postgres.servers.timeline_marks import TIMELINE_TABLE, with_marked_timeline
from outlast._internal.postgres.servers.views import ServerView

WAL = "^pg_(current_wal|last_wal|last_xact|walfile|wal_lsn_diff|control_|is_wal_replay|stat_get_wal_receiver)"
FILE = Path("shop.yaml")


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[PlainServers]:
    with plain_servers(tmp_path_factory.mktemp("servers")) as servers:
        yield servers


@pytest.fixture
def servers(running: PlainServers, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[PlainServers]:
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path / "state"))
    monkeypatch.chdir(tmp_path)
    yield running
    running.wait_for("")
    running.sql("ALTER ROLE app RESET ALL")
    privilege(
        running, "GRANT EXECUTE ON FUNCTION %s TO PUBLIC", f"{WAL}|get_wal_senders|get_replication_slots"
    )


def privilege(servers: PlainServers, statement: str, pattern: str) -> None:
    listed = servers.sql(
        f"SELECT format('{statement}', oid::regprocedure) FROM pg_proc WHERE proname ~ '{pattern}'"
    )
    servers.sql(*(one for (one,) in listed))
    servers.settle()


def revoke(servers: PlainServers, pattern: str) -> None:
    privilege(servers, "REVOKE EXECUTE ON FUNCTION %s FROM PUBLIC", pattern)


def attach(dsn: str, *more: str) -> dict[str, object]:
    done = outlast_in_process("attach", dsn, "--name", "shop", "--json", *more)
    assert done.code == 0, done
    return dict(done.json)


@pytest.mark.parametrize(
    ("names", "mode", "standbys"),
    [("", "off", 0), ("db2", "on", 1), ("2(a, b)", "on", 2), ("any 2 (*)", "quorum", 2)],
)
def test_the_mode_is_read_from_the_primary(
    servers: PlainServers, names: str, mode: str, standbys: int
) -> None:
    servers.wait_for(names)
    servers.sql("ALTER ROLE app SET synchronous_commit = local")
    found = attach(servers.dsn())
    assert (found["sync"], found["sync_standbys"], found["synchronous_commit"]) == (mode, standbys, "local")
    assert read_file(FILE).sync == mode


def test_without_a_primary_the_mode_is_unknown(servers: PlainServers) -> None:
    assert attach(servers.dsn("db2"))["sync"] == read_file(FILE).sync == "unknown"


@pytest.mark.parametrize(
    "pattern",
    [
        WAL,
        "pg_current_wal_lsn",
        "last_wal_replay",
        "walfile",
        "pg_control_",
        "get_wal_senders|get_replication_slots",
    ],
)
async def test_refused_functions_are_named_and_the_cluster_is_still_healthy(
    servers: PlainServers, pattern: str
) -> None:
    revoke(servers, pattern)
    found = await inspect_cluster(servers.dsn())
    assert as_view(found).ready and [node.role for node in found.nodes] == ["primary", "standby"]
    assert sum(" denies access to pg_" in remark for remark in found.remarks) == 2
    if pattern in (WAL, "pg_current_wal_lsn", "last_wal_replay"):
        assert {(node.lsn, node.lag_bytes) for node in found.nodes} == {(None, None)}


@pytest.mark.parametrize("revoked", ["", "pg_current_wal_insert_lsn"])
async def test_only_what_is_revoked_counts_as_refused(servers: PlainServers, revoked: str) -> None:
    if revoked:
        revoke(servers, revoked)
    found = await inspect_cluster(servers.dsn())
    refused = [remark.partition(" denies access to ")[2].partition(", so ")[0] for remark in found.remarks]
    assert [names for names in refused if names] == [revoked] * 2 * bool(revoked)
    assert [(node.timeline, node.lsn is not None) for node in found.nodes] == [(1, True)] * 2


@pytest.mark.parametrize("workload", ["append", "bank"])
def test_a_load_runs_without_wal_functions_in_the_mode_of_that_moment(
    servers: PlainServers, workload: str
) -> None:
    revoke(servers, WAL)
    attach(servers.dsn(), "--allow", "load")
    servers.wait_for("db2")
    done = outlast("load", workload, "--duration", "2s", "--rate", "20/s", "--json")
    assert (done.json["sync"], done.json["replicas_equal"]) == ("on", True), done.err
    assert "denies access to pg_current_wal_lsn" in done.err and "sync was off" in done.err
    if workload == "append":
        verdicts = {check["name"]: check["verdict"] for check in done.json["checks"]}
        assert (done.json["acked_lost"], verdicts["split_brain"]) == (0, "unknown")


@pytest.mark.parametrize("attribute", ["NOCREATEROLE", "CREATEROLE"])
def test_a_load_runs_without_pg_monitor_and_names_the_grant(servers: PlainServers, attribute: str) -> None:
    user = attribute.lower() + "_user"
    servers.sql(f"CREATE ROLE {user} LOGIN {attribute}", f"GRANT CREATE ON DATABASE postgres TO {user}")
    servers.settle()
    attach(servers.dsn(user=user), "--allow", "load")
    done = outlast("load", "append", "--duration", "2s", "--rate", "20/s", "--json")
    verdicts = {check["name"]: check["verdict"] for check in done.json["checks"]}
    assert (done.json["acked_lost"], done.json["replicas_equal"], verdicts["split_brain"]) == (
        0,
        True,
        "pass",
    )
    assert f"GRANT pg_monitor TO {user}" in done.err
    assert servers.sql("SELECT nspname FROM pg_namespace WHERE nspname = 'outlast_load'") == []


async def test_a_standby_shows_the_timeline_that_its_primary_has_marked(servers: PlainServers) -> None:
    async def shown(node: str, timeline: int) -> int:
        async with await psycopg.AsyncConnection.connect(
            servers.dsn(node, user="postgres"), autocommit=True
        ) as one:
            return (await with_marked_timeline(one, ServerView(node == "db2", timeline, 1))).timeline

    assert (await shown("db1", 3), await shown("db2", 1)) == (3, 1), "there is no table outside a load"
    servers.sql(f"CREATE TABLE {TIMELINE_TABLE} (timeline int)")
    assert [await shown("db1", 3), await shown("db1", 3)] == [3, 3]
    servers.settle()
    assert await shown("db2", 1) == 3
    assert servers.sql(f"TABLE {TIMELINE_TABLE}") == [(3,)]
    servers.sql(f"DROP TABLE {TIMELINE_TABLE}")


def test_a_lag_limit_that_cannot_be_watched_is_refused(servers: PlainServers) -> None:
    revoke(servers, "get_wal_senders")
    attach(servers.dsn())
    FILE.write_text(FILE.read_text().replace("\nlimits:", "\nabort_when: {lag: 5s}\nlimits:"))
    assert outlast_in_process("attach", str(FILE), "--allow", "load,side-effects").code == 0
    assert "cannot monitor abort_when.lag" in outlast_in_process("load", "append", "--duration", "2s").err


def test_attaching_again_names_the_permissions_that_it_revokes(servers: PlainServers, caplog) -> None:
    attach(servers.dsn(), "--allow", "load")
    assert outlast_in_process("attach", str(FILE), "--allow", "load").code == 0
    assert "no longer allows" not in caplog.text
    assert outlast_in_process("attach", str(FILE)).code == 0
    assert "shop no longer allows load" in caplog.text


def test_attaching_again_keeps_edits_and_grants_nothing(servers: PlainServers) -> None:
    attach(servers.dsn("db1"))
    edited = FILE.read_text().replace("allow: []", "allow: [load]  # agreed\nstart: [ours]")
    FILE.write_text(edited.replace(f"name: {read_file(FILE).nodes[0].name},", "name: first,"))
    FILE.chmod(0o600)
    servers.wait_for("db2")
    assert attach(servers.dsn())["allow"] == []
    now = read_file(FILE)
    assert ([node.name for node in now.nodes], now.sync) == (["first", "db2"], "on")
    assert (now.allow, now.start, FILE.stat().st_mode & 0o777) == (("load",), ("ours",), 0o600)
    assert "# agreed" in FILE.read_text()
    assert outlast_in_process("attach", str(FILE)).code == 0
    assert attach(servers.dsn("db1"))["allow"] == ["load"]
    assert read_file(FILE) == now


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("name: shop\nsystem: patroni\nnodes: 3\n", "not a valid attach file"),
        ("", "not a valid attach file"),
        ("name: shop\nnodes: [{name: db1, host: 127.0.0.1, port: 1}]\n", "a different cluster"),
        ("name: shop\nsystem_id: '7'\nnodes: [{name: db1, host: 127.0.0.1, port: PORT}]\n", "system_id is 7"),
    ],
)
def test_another_file_is_left_alone(servers: PlainServers, text: str, reason: str) -> None:
    text = text.replace("PORT", str(servers.ports["db1"]))
    FILE.write_text(text)
    done = outlast_in_process("attach", servers.dsn(), "--name", "shop")
    assert (done.code, FILE.read_text()) == (64, text) and reason in done.err


@pytest.mark.parametrize("source", ["shop", "shop.yaml"])
def test_detach_accepts_a_lab_name_or_its_file(servers: PlainServers, source: str) -> None:
    attach(servers.dsn())
    assert "different labs" in outlast_in_process("detach", source, "--lab", "other").err
    assert outlast_in_process("detach", source, "--json").json["lab"] == "shop"
    assert "lab shop does not exist" in outlast_in_process("detach", source).err


def test_an_assessment_copies_the_servers_settings_but_no_command_or_address(servers: PlainServers) -> None:
    servers.wait_for("any 1 (*)")
    attach(servers.dsn())
    by_lab, by_file = (asyncio.run(read_subject([source], nodes=3)) for source in ("shop", str(FILE)))
    spec = by_lab.spec
    assert spec == replace(by_file.spec, differences=spec.differences)
    assert (spec.system, spec.sync, len(spec.nodes)) == ("streaming", "quorum", 3)
    parameters = POSTGRESQL.of(spec).parameters
    assert [(parameters["wal_sender_timeout"],)] == servers.sql("SHOW wal_sender_timeout")
    assert parameters.keys() <= {*PARAMETERS, "synchronous_commit"}
    assert any(
        "no cluster manager was detected on the servers; specify one with --system" in warning
        for warning in by_lab.warnings
    )
    assert "127.0.0.1" not in f"{to_document(spec)} {by_lab.warnings}"

"""What Outlast reads from the WAL of real servers: kinds of changes, messages, prepared transactions and forks."""

import asyncio
from types import SimpleNamespace

import psycopg
import pytest
from benchmarks.bare_postgres import Server
from waiting import until

from outlast._internal.base.units import format_lsn
from outlast._internal.postgres.application.tables import Author, Tables, Written
from outlast._internal.postgres.application.wal import Decoder
from outlast._internal.postgres.application.wal_copy import WalDirectory
from outlast._internal.postgres.builds.install import installed

pytestmark = pytest.mark.lab
BUILDS = {build.major: build.bin_dir for build in installed()}
LONG_TEXT = "(SELECT string_agg(md5(random()::text), '') FROM generate_series(1, 500))"


@pytest.fixture(params=BUILDS)
def server(request, tmp_path):
    server = Server(tmp_path, "db", max_prepared_transactions="5", autovacuum="off", wal_keep_size="1GB")
    server.bin = BUILDS[request.param]
    server.initdb()
    server.start()
    try:
        server.query("CREATE TABLE orders (note text); CREATE TABLE items (n int)")
        yield server
    finally:
        server.stop()


def flushed(server):
    server.query("CHECKPOINT")
    return server.query("SELECT (pg_current_wal_flush_lsn() - '0/0')::int8")[0][0]


def wal_of(server):
    return WalDirectory(server.data / "pg_wal", 16 << 20)


def tables_of(server):
    async def connect(_node, **_options):
        return await psycopg.AsyncConnection.connect(server.dsn, autocommit=True)

    tables = Tables("postgres", ())
    asyncio.run(tables.refresh(SimpleNamespace(connect=connect), "db"))
    return tables


def test_each_commit_has_its_kinds_of_changes(server):
    expected = {
        f"INSERT INTO orders VALUES ({LONG_TEXT})": ("insert orders",),
        f"UPDATE orders SET note = {LONG_TEXT}": ("update orders",),
        "DELETE FROM orders; COPY items FROM PROGRAM 'seq 3'": ("delete orders", "insert items"),
        "SELECT pg_logical_emit_message(true, 'outbox', repeat('x', 20000))": ("insert logical messages",),
        "SELECT pg_logical_emit_message(false, 'outbox', ''); UPDATE items SET n = 0": ("update items",),
        "SELECT pg_logical_emit_message(true, 'outlast', '')": (),
    }
    start = flushed(server)
    for statements in expected:
        server.query(statements)
    commits = Decoder(lambda lsn: wal_of(server).read(1, lsn)).commits(start, flushed(server))
    tables = tables_of(server)
    assert [tables.written(commit.changes).changes for commit in commits] == list(expected.values())


def test_prepared_transactions_are_followed_to_the_next_timeline(server):
    start = flushed(server)
    server.query("BEGIN; SAVEPOINT s; INSERT INTO orders VALUES ('a'); PREPARE TRANSACTION 'in a savepoint'")
    server.query("BEGIN; INSERT INTO items VALUES (1); PREPARE TRANSACTION 'dropped'")
    server.query("ROLLBACK PREPARED 'dropped'")
    ((xid, prepared_s),) = server.query(
        "SELECT transaction::text::int8, extract(epoch FROM prepared)::float FROM pg_prepared_xacts"
    )
    end, prepared = flushed(server), {}
    first = Decoder(lambda lsn: wal_of(server).read(1, lsn), prepared)
    assert list(first.commits(start, end)) == []
    assert list(first.in_doubt) == [xid]
    assert first.in_doubt[xid].clock_ns / 1e9 == pytest.approx(prepared_s, abs=0.001)

    server.stop()
    (server.data / "standby.signal").touch()
    server.start()
    server.query("SELECT pg_promote()")
    server.query("COMMIT PREPARED 'in a savepoint'")
    second = Decoder(lambda lsn: wal_of(server).read(2, lsn), prepared)
    (commit,) = second.commits(wal_of(server).fork(2), flushed(server))
    assert commit.prepare == first.in_doubt[xid]
    assert tables_of(server).written(commit.changes) == Written(
        Author.PROGRAM, ("orders",), ("insert orders",)
    )


def test_the_fork_is_found_after_recovery_to_a_target(server, tmp_path):
    restored = Server(tmp_path, "restored", **server.settings)
    restored.bin = server.bin
    restored.copy_from(server)
    ((target,),) = server.query("SELECT (pg_create_restore_point('target') - '0/0')::int8")
    server.query("INSERT INTO items VALUES (1)")
    restored.settings |= {
        "recovery_target_lsn": format_lsn(target),
        "recovery_target_inclusive": "off",
        "recovery_target_action": "promote",
    }
    restored.start()
    try:
        until(lambda: restored.query("SELECT pg_is_in_recovery()") == [(False,)], "the promotion")
    finally:
        restored.stop()
    assert (restored.data / "pg_wal/00000002.history").read_text().endswith("\n\n")
    assert wal_of(restored).fork(2) == target

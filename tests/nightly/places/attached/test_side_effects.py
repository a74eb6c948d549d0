"""What a workload would reach on real servers, and whether their consumers still stream."""

import asyncio
import contextlib
import os
import re
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest
import skips
from plain_servers import plain_servers
from program import outlast, outlast_in_process
from strangers import BIN, write_json
from waiting import until

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import AbortedError, ClusterError, UnavailableError
from outlast._internal.drill.run.cluster_subject import ClusterSubject
from outlast._internal.experiments.suites import suite
from outlast._internal.lab.clusters import lookup
from outlast._internal.places.attached import consumer_warnings, unseen_standbys
from outlast._internal.postgres.features.consumers import consumer_again
from outlast._internal.postgres.servers.timeline_marks import TIMELINE_TABLE

pytestmark = [pytest.mark.lab, pytest.mark.xdist_group("side-effects")]

UPGRADING = Path(__file__).parents[4] / "docs" / "upgrading.md"
OTHER_PLUGIN = "$libdir/pgoutput"
"""The bundled server has only pgoutput. Under this name, Outlast takes it for another plugin."""
MAY_HAVE_RECEIVED = "may have received Outlast's rows"
AUDIT = (
    "CREATE TABLE audit (tag text)",
    "CREATE FUNCTION audit() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER "
    "AS 'BEGIN INSERT INTO public.audit VALUES (tg_tag); END'",
)


@pytest.fixture
def servers(tmp_path):
    with plain_servers(tmp_path) as running:
        running.sql("CREATE ROLE plain LOGIN", "CREATE TABLE orders (id int PRIMARY KEY)")
        running.settle()
        yield running
        outlast("detach", "shop")


@pytest.fixture
def debians_build(monkeypatch):
    monkeypatch.setenv("OUTLAST_POSTGRESQL", Path(BIN).parent.name)


def attach(servers, *allow, nodes=("db1", "db2"), **keys):
    listed = [{"name": name, "host": "127.0.0.1", "port": servers.ports[name]} for name in nodes]
    document = {"name": "shop", "nodes": listed, "user": "postgres", "database": "postgres"}
    file = write_json(servers.folder / "shop.json", document | {"allow": ["load", *allow]} | keys)
    attached = outlast("attach", file)
    assert attached.code == 0, attached
    return lookup.attach("shop", lookup.LOOK)


def run_workload(servers, **params):
    drill = {"name": "writes", "workload": {"append": {"clients": 1, "rate": 20, **params}}, "duration": 1}
    return outlast("drill", write_json(servers.folder / "writes.json", drill), "--lab", "shop")


def on_subscriber(servers, statement):
    with psycopg.connect(servers.dsn("db1", user="postgres"), dbname="copy", autocommit=True) as connection:
        cursor = connection.execute(statement)
        return cursor.fetchall() if cursor.description else []


def subscribe(servers, tables):
    servers.sql(
        "CREATE DATABASE copy",
        f"CREATE PUBLICATION feed FOR {tables}",
        "SELECT pg_create_logical_replication_slot('warehouse', 'pgoutput')",
        "ALTER SYSTEM SET wal_retrieve_retry_interval = '200ms'",
        "ALTER SYSTEM SET wal_sender_timeout = '10s'",
        "SELECT pg_reload_conf()",
    )
    on_subscriber(servers, "CREATE TABLE orders (id int PRIMARY KEY)")
    on_subscriber(
        servers,
        f"CREATE SUBSCRIPTION warehouse CONNECTION '{servers.dsn('db1', user='postgres')}' PUBLICATION feed "
        "WITH (create_slot = false, copy_data = false)",
    )
    assert_order_arrives(servers, 1)


def assert_order_arrives(servers, number):
    servers.sql(f"INSERT INTO orders VALUES ({number})")
    until(lambda: (number,) in on_subscriber(servers, "SELECT id FROM orders"), f"order {number}")


def wait_for_levels(cluster, before, expected):
    since_ns = now_ns()

    def are_reached():
        states = asyncio.run(cluster.recheck_features(before, since_ns))
        return expected.items() <= {state.name: state.level for state in states}.items()

    until(are_reached, f"the levels {expected}")
    assert are_reached() and are_reached()


def test_a_publication_of_all_tables_is_refused_and_the_hint_gets_around_it(servers):
    subscribe(servers, "ALL TABLES")
    attach(servers, "side-effects", "faults=all")
    refused = run_workload(servers)
    for done in (
        refused,
        outlast("doctor", "--lab", "shop"),
        outlast("assess", "shop", "--in-place", "--dry-run"),
    ):
        assert done.code != 0
        assert "the publication feed is FOR ALL TABLES" in " ".join((done.out + done.err).split())

    servers.sql(re.search(r"CREATE\s+DATABASE[^,]+", refused.err)[0])
    servers.settle()
    attach(servers, database="outlast")
    assert run_workload(servers).code == 0
    assert_order_arrives(servers, 2)


def test_a_publication_of_named_tables_is_reached_only_by_logical_messages(servers):
    subscribe(servers, "TABLE orders")
    cluster = attach(servers)
    assert run_workload(servers).code == 0
    assert "wal_bytes" in run_workload(servers, wal_bytes=100).err
    assert_order_arrives(servers, 2)
    interrupted, _, at_risk = asyncio.run(consumer_warnings.consumer_caveats(cluster))
    assert "the consumer warehouse" in interrupted
    assert "slot warehouse does not exist on db2" in at_risk


def test_an_event_trigger_fires_only_with_consent(servers):
    servers.sql(
        *AUDIT,
        "CREATE EVENT TRIGGER views ON ddl_command_end WHEN TAG IN ('CREATE VIEW') EXECUTE FUNCTION audit()",
        "CREATE EVENT TRIGGER everything ON ddl_command_end EXECUTE FUNCTION audit()",
    )
    attach(servers)
    refused = run_workload(servers)
    assert "everything" in refused.err and "views" not in refused.err
    assert servers.sql("SELECT * FROM audit") == []

    attach(servers, "side-effects")
    assert run_workload(servers).code == 0
    assert ("CREATE TABLE",) in servers.sql("SELECT * FROM audit")


def test_slots_that_the_user_cannot_see_need_consent(servers):
    servers.sql("REVOKE SELECT ON pg_replication_slots FROM PUBLIC")
    attach(servers, user="app")
    assert "app may not read pg_replication_slots" in " ".join(run_workload(servers).err.split())


@pytest.mark.parametrize("user", ["app", "plain"])
def test_a_subscriber_that_keeps_failing_is_noticed_and_the_upgrade_notes_repair_it(servers, user):
    subscribe(servers, "ALL TABLES")
    cluster = attach(servers, user=user)
    before = asyncio.run(cluster.feature_states())
    servers.sql(
        "CREATE SCHEMA outlast_load",
        "CREATE TABLE outlast_load.outlast_append AS SELECT 1::bigint AS id",
        f"CREATE TABLE outlast_load.{TIMELINE_TABLE} AS SELECT 1 AS timeline",
        "DROP SCHEMA outlast_load CASCADE",
        "INSERT INTO orders VALUES (2)",
    )
    wait_for_levels(cluster, before, {"the logical slot warehouse": 1, "the consumer warehouse": 0})

    on_subscriber(servers, re.search(r"CREATE SCHEMA outlast_load;[^`]+", UPGRADING.read_text())[0])
    assert_order_arrives(servers, 3)
    on_subscriber(servers, "DROP SCHEMA outlast_load CASCADE")
    assert_order_arrives(servers, 4)
    assert on_subscriber(servers, "SELECT count(*) FROM orders") == [(4,)]
    wait_for_levels(cluster, before, {"the consumer warehouse": 1})


def test_an_archiver_and_an_unattached_standby_must_stream_again(servers, tmp_path):
    cluster = attach(servers, nodes=["db1"])
    (tmp_path / "wal").mkdir()
    with servers.client("pg_receivewal", "barman", "-D", tmp_path / "wal"):
        before = asyncio.run(cluster.feature_states())
    standbys = "replication to the standbys that are not attached"
    wait_for_levels(cluster, before, {"the consumer barman": 0, standbys: 1})
    servers.stop("db2")
    wait_for_levels(cluster, before, {standbys: 0})
    servers.start("db2")


def test_a_load_without_faults_fails_if_it_stops_a_consumer(servers):
    subscribe(servers, "TABLE orders")
    on_subscriber(servers, "INSERT INTO orders VALUES (2)")
    servers.sql(
        "CREATE FUNCTION conflict() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER "
        "AS 'BEGIN INSERT INTO public.orders VALUES (2) ON CONFLICT DO NOTHING; END'",
        "CREATE EVENT TRIGGER conflict ON ddl_command_end EXECUTE FUNCTION conflict()",
    )
    attach(servers, "side-effects")
    done = outlast("load", "append", "--lab", "shop", "--duration", "1", "--rate", "20/s", timeout_s=280)
    assert done.code == 1 and "the consumer warehouse" in " ".join(done.out.split())


def test_a_command_without_a_verdict_warns_of_a_stopped_consumer(servers, monkeypatch, caplog):
    monkeypatch.setattr(consumer_warnings, "RECONNECT_TIMEOUT_S", 0.1)
    subscribe(servers, "TABLE orders")

    async def stop_subscriber(cluster):
        async with cluster.reserve(faults=False):
            on_subscriber(servers, "DROP SUBSCRIPTION warehouse")

    asyncio.run(stop_subscriber(attach(servers)))
    assert "the consumer warehouse has not resumed streaming" in caplog.text


@pytest.mark.parametrize("user", ["app", "plain"])
def test_a_consumer_that_hangs_does_not_count_as_streaming(servers, user):
    subscribe(servers, "TABLE orders")
    cluster = attach(servers, user=user)
    before = asyncio.run(cluster.feature_states())
    ((worker,),) = servers.sql("SELECT pid FROM pg_stat_subscription")
    os.kill(worker, signal.SIGSTOP)
    try:
        wait_for_levels(cluster, before, {"the consumer warehouse": 0})
    finally:
        os.kill(worker, signal.SIGCONT)


@contextlib.contextmanager
def running_load(servers, workload="append"):
    """Run the block while a workload writes, and yield the future of the command's result."""
    writes = (
        "SELECT 1 FROM pg_stat_activity WHERE application_name = 'outlast_load' AND state = 'idle' "
        "AND query ~ 'INSERT|UPDATE|COMMIT' AND query !~ 'outlast_guard' "  # the set-up's trigger has those words too
        f"AND EXISTS (SELECT FROM pg_tables WHERE tablename ~ '^outlast_{workload}')"  # the set-up commits too
    )
    with ThreadPoolExecutor() as pool:
        load = pool.submit(outlast, "load", workload, "--lab", "shop", "--duration", "30", "--rate", "500/s")
        until(lambda: load.done() or servers.sql(writes), "the workload")
        yield load


@contextlib.contextmanager
def aborted_load(servers, cause, workload="append"):
    """Run the block while a workload writes, and expect the run to be aborted and cleaned up."""
    with running_load(servers, workload) as load:
        yield
    done = load.result()
    assert done.code == 2 and cause in " ".join(done.err.split()), done
    assert servers.sql("SELECT to_regnamespace('outlast_load')") == [(None,)]


@pytest.mark.parametrize(
    "tables", ["ALL TABLES", "TABLE outlast_load.outlast_append", "TABLES IN SCHEMA outlast_load"]
)
def test_a_publication_that_appears_during_a_run_ends_it_and_sends_nothing(servers, tables):
    attach(servers, "side-effects")
    with aborted_load(servers, "publication"):
        servers.sql(
            f"CREATE PUBLICATION late FOR {tables}",
            "SELECT pg_create_logical_replication_slot('late', 'pgoutput')",
        )
    options = "'proto_version', '1', 'publication_names', 'late'"
    changes = f"pg_logical_slot_get_binary_changes('late', NULL, NULL, {options})"
    assert servers.sql(f"SELECT count(*) FROM {changes} WHERE chr(get_byte(data, 0)) = 'I'") == [(0,)]


@skips.unless(None if Path(BIN, "../lib/test_decoding.so").exists() else "Debian's PostgreSQL")
@pytest.mark.usefixtures("debians_build")
@pytest.mark.parametrize(("user", "workload"), [("postgres", "append"), ("app", "bank")])
def test_a_slot_that_appears_during_a_run_decodes_only_the_users_rows(servers, user, workload):
    attach(servers, user=user)
    with aborted_load(servers, "the logical slot late", workload):
        servers.sql("SELECT pg_create_logical_replication_slot('late', 'test_decoding')")
    changes = (
        "SELECT data FROM pg_logical_slot_get_changes('late', NULL, NULL) WHERE data !~ '^(BEGIN|COMMIT)'"
    )
    assert servers.sql("INSERT INTO orders VALUES (1)", changes) == [
        ("table public.orders: INSERT: id[integer]:1",)
    ]


def test_writes_that_a_brief_slot_has_blocked_are_not_downtime(servers):
    attach(servers)
    with aborted_load(servers, "not a failure of the cluster"):
        servers.sql(
            f"SELECT pg_create_logical_replication_slot('brief', '{OTHER_PLUGIN}', true)",
            "SELECT pg_sleep(0.3)",
        )


def test_a_slot_that_appears_on_a_standby_ends_the_run(servers):
    attach(servers)
    with aborted_load(servers, "the logical slot late"):
        add_consumer(servers, "standby slot")


async def test_the_tours_markers_are_written_only_until_a_slot_appears(servers):
    cluster = attach(servers)
    await cluster.prepare_load()
    servers.sql("SET ROLE outlast_load", "CREATE TABLE outlast_load.outlast_append ()")
    markers = cluster.markers()
    await markers.write("db1")
    servers.sql(f"SELECT pg_create_logical_replication_slot('late', '{OTHER_PLUGIN}')")
    with pytest.raises(ClusterError, match="rolled back its own write"):
        await markers.write("db1")


@pytest.mark.parametrize(("user", "event"), [("postgres", "ddl_command_start"), ("app", "sql_drop")])
def test_no_cleanup_fires_a_new_event_trigger_and_the_printed_sql_works(servers, user, event):
    servers.sql(*AUDIT)
    attach(servers, user=user)
    with running_load(servers) as load:
        if user == "postgres":
            servers.sql("ALTER ROLE outlast_load LOGIN")
        servers.sql(f"CREATE EVENT TRIGGER late ON {event} EXECUTE FUNCTION audit()")
    assert load.result().code == 2
    outlast("down", "--lab", "shop")
    printed = set()
    for done in (
        load.result(),
        run_workload(servers),
        outlast("detach", "shop"),
        outlast("detach", "shop", "--force"),
    ):
        assert "the cleanup would fire the event trigger late" in done.out + done.err, done
        printed.add(re.search(r"DROP .*", done.out + done.err)[0])
    assert servers.sql("SELECT * FROM audit") == []
    assert servers.sql("SELECT 1 FROM pg_roles WHERE rolname = 'outlast_load' AND rolcanlogin") == []

    (statements,) = printed
    servers.run("psql", "-X", "-d", servers.dsn("db1", user=user), "-c", statements)
    assert servers.sql("SELECT to_regnamespace('outlast_load'), to_regrole('outlast_load')") == [(None, None)]


def test_a_leftover_schema_is_dropped_once_the_event_trigger_is_allowed(servers):
    cluster = attach(servers)
    asyncio.run(cluster.prepare_load())
    servers.sql(
        *AUDIT, "CREATE EVENT TRIGGER late ON sql_drop WHEN TAG IN ('drop owned') EXECUTE FUNCTION audit()"
    )
    with pytest.raises(AbortedError, match="the event trigger late"):
        asyncio.run(cluster.prepare_load())
    assert "--allow side-effects" in outlast("detach", "shop").err
    assert servers.sql("SELECT * FROM audit") == []
    assert outlast("attach", "shop", "--allow", "side-effects").code == 0
    assert "removed schema" in outlast("detach", "shop").out


@pytest.mark.parametrize("also_in", [None, "outlast", "template1"])
def test_leftovers_in_another_database_are_named_and_the_printed_sql_removes_them(servers, also_in):
    def psql(database, statements):
        dsn = f"{servers.dsn('db1', user='postgres')} dbname={database}"
        servers.run("psql", "-X", "-d", dsn, "-c", statements)

    asyncio.run(attach(servers).prepare_load())
    servers.sql(
        *AUDIT, "CREATE EVENT TRIGGER late ON sql_drop EXECUTE FUNCTION audit()", "CREATE DATABASE outlast"
    )
    if also_in:
        psql(also_in, "GRANT USAGE ON SCHEMA public TO outlast_load")
    servers.settle()
    attach(servers, database="outlast")
    for done in (run_workload(servers), outlast("detach", "shop")):
        assert done.code != 0 and "still has objects in the database postgres" in done.err, done
        assert "run outlast detach" not in done.err

    skip_triggers = re.search(r"SET .*", done.err)[0]
    for database, statements in re.findall(r"in the database (\w+):\n(.*)", done.err):
        psql(database, skip_triggers + statements)
    assert servers.sql("SELECT to_regnamespace('outlast_load'), to_regrole('outlast_load')") == [(None, None)]
    assert servers.sql("SELECT * FROM audit") == []
    assert run_workload(servers).code == 0
    assert outlast("detach", "shop").code == 0


def test_the_loss_of_one_consumer_among_namesakes_names_its_node(servers, tmp_path):
    cluster = attach(servers)
    for name in ("first", "second"):
        (tmp_path / name).mkdir()
    senders = "SELECT pid FROM pg_stat_replication WHERE application_name = 'barman' AND state = 'streaming'"
    on_standby = f"{servers.dsn('db2', user='postgres')} application_name=barman"
    argv = [servers.programs / "pg_receivewal", "-n", "-d", on_standby, "-D", tmp_path / "second"]
    with (
        servers.client("pg_receivewal", "barman", "-D", tmp_path / "first"),
        subprocess.Popen(argv) as second,
    ):
        try:
            until(lambda: servers.sql(senders, node="db2"), "the second consumer")
            (before,) = asyncio.run(cluster.streaming_consumers())
        finally:
            second.kill()
        after = consumer_again(before, asyncio.run(cluster.streaming_consumers()))
    assert after.detail == "it had 2 live connections before, and now has 1 (missing: 1 on db2)"


def test_whoever_allows_or_runs_a_workload_is_told_which_consumers_cannot_be_seen(servers):
    attach(servers, "faults=all")
    for done in (
        outlast("attach", servers.folder / "shop.json"),
        run_workload(servers),
        outlast("doctor", "--lab", "shop"),
        outlast("drill", "by-hand", "--lab", "shop", "--dry-run"),
    ):
        output = " ".join((done.out + done.err).split())
        assert consumer_warnings.DECODING_RULES in output, done


def add_consumer(servers, kind):
    if kind == "publication":
        servers.sql("CREATE PUBLICATION late FOR TABLES IN SCHEMA outlast_load")
    elif kind == "own table":
        servers.sql(
            "CREATE TABLE outlast_load.own ()",
            "ALTER TABLE outlast_load.own OWNER TO outlast_load",
            "CREATE PUBLICATION late FOR TABLE outlast_load.own",
        )
    else:
        create = f"SELECT pg_create_logical_replication_slot('late', '{OTHER_PLUGIN}')"
        with ThreadPoolExecutor() as pool:
            creation = pool.submit(servers.sql, create, node="db2")
            until(lambda: servers.sql("SELECT pg_log_standby_snapshot()") and creation.done(), "the slot")
            creation.result()


@pytest.mark.parametrize("kind", ["standby slot", "publication", "own table"])
def test_a_consumer_that_appears_as_the_clients_stop_leaves_no_verdict(servers, monkeypatch, kind):
    attach(servers)
    monkeypatch.setattr(ClusterSubject, "load_ended", lambda *_: add_consumer(servers, kind))
    done = outlast_in_process("load", "append", "--lab", "shop", "--duration", "1", "--rate", "20/s")
    assert done.code == 2 and MAY_HAVE_RECEIVED in done.err, done


def test_a_consumer_that_appears_as_a_suites_test_ends_leaves_no_verdict(servers, monkeypatch):
    attach(servers)
    monkeypatch.setattr(suite, "require_lab_tasks", lambda _: add_consumer(servers, "standby slot"))
    done = outlast_in_process("suite", "failover", "--only", "roles", "--lab", "shop", "--json")
    assert done.code == 2 and MAY_HAVE_RECEIVED in done.out, done


async def test_a_slot_that_comes_and_goes_on_a_standby_between_two_checks_leaves_no_verdict(servers):
    cluster = attach(servers)
    async with cluster.reserve(faults=False):
        await cluster.prepare_load()
        await asyncio.to_thread(add_consumer, servers, "standby slot")
        drop = "SELECT pg_sleep(0.3), pg_drop_replication_slot('late')"
        await asyncio.to_thread(servers.sql, drop, node="db2")
        with pytest.raises(AbortedError, match=f"the logical slot late .*{MAY_HAVE_RECEIVED}"):
            await cluster.abort_on_side_effects()


def change_publications(servers, *statements):
    servers.sql(*statements, "SELECT pg_stat_force_next_flush()")


@pytest.mark.parametrize("user", ["postgres", "app"])
def test_a_publication_that_no_sample_saw_leaves_no_verdict(servers, monkeypatch, user):
    def publish_briefly(*_):  # this blocks the event loop, and so the samples
        change_publications(servers, "CREATE PUBLICATION late FOR ALL TABLES", "DROP PUBLICATION late")

    attach(servers, user=user)
    monkeypatch.setattr(ClusterSubject, "load_ended", publish_briefly)
    done = outlast_in_process("load", "append", "--lab", "shop", "--duration", "1", "--rate", "20/s")
    assert done.code == 2 and "added to publications and removed" in done.err, done


def test_new_physical_slots_and_publications_of_named_tables_keep_the_verdict(servers, monkeypatch):
    def add_harmless_consumers(*_):
        change_publications(
            servers,
            "CREATE PUBLICATION late FOR TABLE orders",
            "SELECT pg_create_logical_replication_slot('late', 'pgoutput')",
            "SELECT pg_create_physical_replication_slot('archiver')",
        )

    change_publications(servers, "CREATE PUBLICATION earlier FOR ALL TABLES", "DROP PUBLICATION earlier")
    attach(servers)
    monkeypatch.setattr(ClusterSubject, "load_began", add_harmless_consumers)
    done = outlast_in_process("load", "append", "--lab", "shop", "--duration", "1", "--rate", "20/s")
    assert done.code == 0, done


def test_blocked_writes_are_not_downtime_if_the_primary_then_dies(servers, monkeypatch):
    def block_and_crash(*_):
        servers.stop("db2")  # so that only the clients know of the guard's errors
        servers.sql(f"SELECT pg_create_logical_replication_slot('late', '{OTHER_PLUGIN}')")
        log = servers.folder / "db1.log"
        until(lambda: log.read_text().count("ERROR:  Outlast rolled back") > 3, "blocked writes")
        servers.stop("db1")

    attach(servers, outage_s=1)
    monkeypatch.setattr(ClusterSubject, "load_began", block_and_crash)
    done = outlast_in_process("load", "append", "--lab", "shop", "--duration", "1", "--rate", "20/s")
    servers.start("db1")
    servers.start("db2")
    assert done.code == 2 and MAY_HAVE_RECEIVED in done.err, done


def assert_needs_consent(servers, cause, **keys):
    attach(servers, **keys)
    refused = run_workload(servers)
    message = " ".join(refused.err.split())
    assert cause in message and "CREATE DATABASE" not in message, refused
    assert servers.sql("SELECT to_regnamespace('outlast_load')") == [(None,)]


@pytest.mark.parametrize("user", ["app", "plain"])
def test_a_standby_that_is_not_attached_needs_consent(servers, user):
    servers.sql("GRANT CREATE ON DATABASE postgres TO plain")
    assert_needs_consent(servers, "a standby that is not attached", nodes=["db1"], user=user)
    asyncio.run(attach(servers, "side-effects", nodes=["db1"], user=user).prepare_load())


@pytest.mark.parametrize("user", ["app", "plain"])
def test_a_standby_that_only_relays_to_an_attached_node_needs_consent(servers, user):
    servers.sql("GRANT CREATE ON DATABASE postgres TO plain")
    servers.settle()
    with servers.standby("db3", upstream="db2"):
        assert_needs_consent(
            servers, "db3 may stream from a standby that is not attached", nodes=["db1", "db3"], user=user
        )
        asyncio.run(attach(servers, nodes=["db1", "db2", "db3"], user=user).prepare_load())


@skips.unless(None if Path(BIN).parent.name == "15" else "Debian's PostgreSQL 15")
@pytest.mark.usefixtures("debians_build")
def test_a_standby_that_is_too_old_to_have_slots_need_not_be_attached(servers):
    asyncio.run(attach(servers, nodes=["db1"]).prepare_load())


def test_an_archiver_needs_no_consent(servers, tmp_path):
    attach(servers, user="app")
    (tmp_path / "wal").mkdir()
    with servers.client("pg_receivewal", "barman", "-D", tmp_path / "wal"):
        assert run_workload(servers).code == 0


def test_a_standby_that_is_down_needs_consent(servers):
    cluster = attach(servers)
    servers.stop("db2")
    try:
        with pytest.raises(UnavailableError, match="db2 does not answer"):
            asyncio.run(cluster.prepare_load())
    finally:
        servers.start("db2")


@pytest.mark.parametrize(
    ("statement", "cause"),
    [
        ("ALTER ROLE app SET track_counts = off", "track_counts is off"),
        ("REVOKE SELECT ON pg_stat_replication FROM PUBLIC", "app may not read pg_stat_replication"),
    ],
)
def test_missing_evidence_of_consumers_needs_consent(servers, statement, cause):
    servers.sql(statement)
    assert_needs_consent(servers, cause, user="app")


def test_a_standby_that_replays_but_stops_answering_leaves_no_verdict(servers, monkeypatch):
    def lock_out(*_):
        (servers.folder / "db2" / "pg_hba.conf").write_text("host all postgres 127.0.0.1/32 trust\n")
        end_sessions = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'"
        servers.sql("SELECT pg_reload_conf()", end_sessions, node="db2")

    attach(servers, user="app")
    monkeypatch.setattr(unseen_standbys, "UNSEEN_S_MAX", 1.5)
    monkeypatch.setattr(ClusterSubject, "load_began", lock_out)
    done = outlast_in_process("load", "append", "--lab", "shop", "--duration", "60", "--rate", "20/s")
    assert done.code == 2 and "could decode the workload's rows unseen" in " ".join(done.err.split()), done


def test_a_standby_that_crashes_and_returns_keeps_the_verdict(servers, monkeypatch):
    attach(servers, user="app")
    monkeypatch.setattr(unseen_standbys, "UNSEEN_S_MAX", 1.5)
    monkeypatch.setattr(ClusterSubject, "load_began", lambda *_: servers.stop("db2"))
    monkeypatch.setattr(ClusterSubject, "load_ended", lambda *_: servers.start("db2"))
    done = outlast_in_process("load", "append", "--lab", "shop", "--duration", "8", "--rate", "20/s")
    assert done.code == 0, done

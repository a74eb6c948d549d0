"""The tour in place, on a Patroni cluster with a subscriber, pg_recvlogical and pg_receivewal."""

import contextlib
import os
import signal
import subprocess
from pathlib import Path

import psycopg
import pytest
import requests
import skips
from program import outlast
from ssh_staging import staging_lab
from strangers import AS_POSTGRES, BIN
from waiting import until

pytestmark = [
    pytest.mark.lab,
    pytest.mark.slow,
    pytest.mark.timeout(1500),
    skips.needs("sshd", "ssh", "nft"),
    skips.unless("sshd needs root" if os.geteuid() else None),
]

SETTINGS = (
    f"version={Path(BIN).parent.name}",
    "postgresql.parameters.wal_level=logical",
    "patroni.ttl=20",
    "patroni.loop_wait=2",
    "patroni.retry_timeout=8",
)
SLOTS = {
    "warehouse": {"type": "logical", "database": "postgres", "plugin": "pgoutput"},
    "audit": {"type": "logical", "database": "postgres", "plugin": "test_decoding"},
}
ORDERS = "CREATE TABLE orders (item text PRIMARY KEY)"


def sql(dsn, *statements):
    with psycopg.connect(dsn, autocommit=True) as connection:
        for statement in statements:
            cursor = connection.execute(statement)
        return cursor.fetchall() if cursor.description else []


@contextlib.contextmanager
def running(*argv):
    with subprocess.Popen(argv) as process:
        try:
            yield
        finally:
            process.send_signal(signal.SIGINT)


def create_slots(staging, ports):
    login = os.environ["PATRONI_RESTAPI_USERNAME"], os.environ["PATRONI_RESTAPI_PASSWORD"]
    api = staging.document["nodes"][0]["api"]
    requests.patch(f"{api}/config", json={"slots": SLOTS}, auth=login, timeout=30).raise_for_status()

    def are_copied():
        query = "SELECT 1 FROM pg_replication_slots WHERE slot_type = 'logical'"
        with contextlib.suppress(psycopg.OperationalError):  # Patroni restarts a standby to copy a slot
            return all(len(sql(f"host=127.0.0.1 port={port} user=postgres", query)) == 2 for port in ports)

    until(are_copied, "the slots on every node", 120)
    staging.wait_until_as_before()


@pytest.fixture(scope="module")
def consumed(tmp_path_factory):
    """Yield the cluster, its connection string, and the directory in which the three consumers store their data."""
    top = tmp_path_factory.mktemp("consumers")
    with staging_lab(tmp_path_factory, *SETTINGS) as staging, contextlib.ExitStack() as stack:
        ports = [staging.ours.lab.published[node].port for node in staging.nodes]
        servers = ",".join(f"127.0.0.1:{port}" for port in ports)
        source = f"postgresql://postgres@{servers}/postgres?target_session_attrs=primary&connect_timeout=3"
        sql(source, ORDERS, "CREATE PUBLICATION everything FOR ALL TABLES", "CREATE DATABASE outlast")
        subprocess.run([*AS_POSTGRES, f"{BIN}/initdb", "-NA", "trust", top / "copy"], check=True)
        stack.enter_context(running(*AS_POSTGRES, f"{BIN}/postgres", "-D", top / "copy", "-k", top, "-h", ""))
        create_slots(staging, ports)
        subscription = f"warehouse CONNECTION '{source}' PUBLICATION everything WITH (create_slot = false)"
        sql(f"host={top} user=postgres", ORDERS, f"CREATE SUBSCRIPTION {subscription}")
        (top / "wal").mkdir()
        decoding = ("-S", "audit", "--start", "-f", top / "changes")
        stack.enter_context(running(f"{BIN}/pg_recvlogical", "-d", source, *decoding))
        stack.enter_context(
            running(f"{BIN}/pg_receivewal", "-d", f"{source}&user=replicator", "-D", top / "wal")
        )
        assert_all_receive("first-order", source, top)
        yield staging, source, top


def assert_all_receive(item, source, top):
    sql(source, f"INSERT INTO orders VALUES ('{item}')")
    until(lambda: (item,) in sql(f"host={top} user=postgres", "TABLE orders"), "the subscriber")
    until(lambda: any(item in path.read_text() for path in top.glob("changes")), "pg_recvlogical")
    until(lambda: any(item.encode() in path.read_bytes() for path in top.glob("wal/*")), "pg_receivewal")


def tour():
    options = ("--in-place", "--yes", "--rto", "90s", "--only", "tour", "--json")
    return outlast("assess", "staging", *options, timeout_s=900).json


def test_the_tour_is_refused_in_their_database_and_spares_them_from_another(consumed):
    staging, source, top = consumed
    allow = [*staging.document["allow"], "other-writers"]
    staging.attach(allow=allow)
    refusal = tour()["error"]["message"]
    assert "publication everything" in refusal and "slot audit (test_decoding)" in refusal

    staging.attach(allow=allow, database="outlast")
    assessment = tour()
    assert assessment["selected_verdict"] == "pass", assessment["summary"]
    assert_all_receive("second-order", source, top)
    assert "outlast" not in (top / "changes").read_text()


def test_a_consumer_that_does_not_return_fails_the_drill(consumed, tmp_path):
    staging, source, _top = consumed
    staging.attach(database="outlast")
    streaming = "SELECT 1 FROM pg_stat_replication WHERE application_name = 'once' AND write_lsn IS NOT NULL"
    with running(
        f"{BIN}/pg_receivewal",
        "-d",
        f"{source}&user=replicator&application_name=once",
        "-n",
        "-s1",
        "-D",
        tmp_path,
    ):
        until(lambda: sql(source, streaming), "pg_receivewal to stream")
        report = outlast("drill", "switchover", "--lab", "staging", "--json", timeout_s=400).json
    (check,) = (check for check in report["checks"] if check["name"] == "still_works")
    assert check["verdict"] == "fail"
    assert check["summary"] == "the consumer once no longer works as before: it streams from no node"
    assert "To repair a physical consumer" in str(check["cause"])

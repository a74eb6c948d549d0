"""Real servers judge what Outlast says about a logical slot, and its advice as it is printed."""

import asyncio
import re
import shlex
import subprocess

import psycopg
import pytest
from plain_servers import plain_servers
from program import outlast
from strangers import write_json
from waiting import until

from outlast._internal.lab.clusters import lookup
from outlast._internal.places.attached.logical_slots import survey_slots
from outlast._internal.places.attached.slot_loss import SlotLossError, refuse_slot_loss

pytestmark = pytest.mark.lab

CHANGES = "pg_logical_slot_get_binary_changes('feed', NULL, NULL, 'proto_version', '1', 'publication_names', 'orders')"


@pytest.fixture
def servers(tmp_path):
    with plain_servers(tmp_path) as running:
        running.sql(
            "CREATE TABLE orders (item text)",
            "CREATE PUBLICATION orders FOR TABLE orders",
            "SELECT pg_create_logical_replication_slot('feed', 'pgoutput')",
        )
        yield running
        outlast("detach", "shop")


@pytest.fixture
def postgresql_15(monkeypatch):
    monkeypatch.setenv("OUTLAST_POSTGRESQL", "15")


def attach(servers, **keys):
    nodes = [{"name": name, "host": "127.0.0.1", "port": servers.ports[name]} for name in ("db1", "db2")]
    document = {"name": "shop", "nodes": nodes, "user": "app", "allow": ["load", "faults=all"]}
    attached = outlast("attach", write_json(servers.folder / "shop.json", document | keys))
    assert attached.code == 0, attached
    return lookup.attach("shop", lookup.LOOK)


def refusal(cluster):
    with pytest.raises(SlotLossError) as raised:
        asyncio.run(refuse_slot_loss(cluster, "switch over"))
    return raised.value


def test_the_advice_saves_the_slot_of_a_disconnected_consumer(servers):
    cluster = attach(servers)
    refused = refusal(cluster)
    assert "the logical slot feed does not exist on db2" in refused.message

    advice, command = refused.hint.split("\n")
    program, *arguments = shlex.split(command)
    address = ["-h", "127.0.0.1", "-p", str(servers.ports["db1"]), "-U", "postgres"]
    subprocess.run([servers.programs / program, *address, *arguments], check=True, timeout=60)
    servers.sql("SELECT pg_create_physical_replication_slot('db2')")
    settings = dict(re.findall(r"(\w+) = (on)", advice))
    settings |= {"primary_slot_name": "db2", "primary_conninfo": servers.dsn("db1", user="postgres")}
    assert all(name in advice for name in settings)
    statements = [f"ALTER SYSTEM SET {name} = '{value}'" for name, value in settings.items()]
    servers.sql(*statements, "SELECT pg_reload_conf()", node="db2")

    def is_safe():
        servers.sql(
            "INSERT INTO orders VALUES ('old')", "SELECT pg_log_standby_snapshot()", f"SELECT FROM {CHANGES}"
        )
        return not asyncio.run(survey_slots(cluster)).danger

    until(is_safe, "the copy of the slot", 90)
    servers.sql("INSERT INTO orders VALUES ('unread')")
    servers.settle()
    servers.sql("SELECT pg_promote()", node="db2")
    assert any(b"unread" in data for (data,) in servers.sql(f"SELECT data FROM {CHANGES}", node="db2"))


def test_an_older_server_has_no_such_setting_and_does_lose_the_slot(postgresql_15, servers):
    assert "PostgreSQL 15 has no setting" in refusal(attach(servers)).hint
    asyncio.run(refuse_slot_loss(attach(servers, allow=["slot-loss"]), "switch over"))
    servers.settle()
    servers.sql("SELECT pg_promote()", node="db2")
    with pytest.raises(psycopg.errors.UndefinedObject):
        servers.sql(f"SELECT FROM {CHANGES}", node="db2")


def test_slots_that_cannot_be_seen_are_not_assumed_to_be_safe(servers):
    cluster = attach(servers)
    servers.sql("REVOKE SELECT ON pg_replication_slots FROM PUBLIC")
    assert "may not read pg_replication_slots" in refusal(cluster).message
    servers.sql("GRANT SELECT ON pg_replication_slots TO PUBLIC")
    with servers.standby("db3", upstream="db1"):
        assert "a standby is not attached" in refusal(cluster).message
        servers.sql("SELECT pg_drop_replication_slot('feed')")
        asyncio.run(refuse_slot_loss(cluster, "switch over"))

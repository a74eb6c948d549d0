"""``outlast attach ssh://`` needs only the hosts' names and the application's password."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from judge.command import Reply
from judge.layouts import Production
from judge.site import HOSTS


def at_desk(production: Production, *arguments: str) -> Reply:
    passfile = production.outlast.directory / "pgpass"
    passfile.touch(0o600)
    passfile.write_text(f"*:*:*:app:{production.cluster.secrets['APP_PASSWORD']}\n")
    prefix = [*production.cluster.site.command("desk"), "env", f"PGPASSFILE={passfile}"]
    return production.outlast.run(*arguments, prefix=prefix)


def attach(production: Production, name: str, hosts: tuple[str, ...] = HOSTS) -> dict:
    options = ("--sudo", "--ssh-config", str(production.cluster.site.directory / "ssh_config"))
    grants = ("--allow", "load", "--allow", "faults=all")
    reply = at_desk(production, "attach", f"ssh://{','.join(hosts)}", *options, "--name", name, *grants)
    assert reply.code == 0, reply.json
    return reply.json


@contextmanager
def changed(production: Production, host: str, change: str, undo: str) -> Iterator[None]:
    production.cluster.site.run(host, change)
    try:
        yield
    finally:
        production.cluster.site.run(host, undo)


@pytest.mark.xdist_group("plain")
def test_a_switchover_runs_through_the_entry_point_and_no_password_is_stored(production_of):
    production = production_of("plain")
    production.cluster.restore()
    found = attach(production, "staging")
    assert found["clients"] == "host=db-vip port=5000 user=app dbname=shop"
    assert [host["shared"] for host in found["hosts"]] == [{}, {}, {}]
    run = at_desk(production, "drill", "switchover", "--lab", "staging").json
    assert (run["acked_lost"], run["acked_writes"] > 0) == (0, True)
    assert list(production.cluster.primaries()) != ["db1"]
    directory = production.outlast.directory
    stored = [directory / "staging.yaml", *(path for path in directory.glob("state/**/*") if path.is_file())]
    assert not [path for path in stored if b"Canary" in path.read_bytes()]


@pytest.mark.xdist_group("plain")
def test_services_that_also_serve_another_cluster_are_found(production_of):
    production = production_of("plain")
    production.cluster.restore()
    key, pooler = "/service/production/leader", "/etc/pgbouncer/pgbouncer.ini"
    add_database = f"sed -i '/^\\[databases\\]/a other = host=192.0.2.99' {pooler}"
    with (
        changed(production, "db1", f"etcdctl put {key} other", f"etcdctl del {key}"),
        changed(production, "db2", add_database, f"sed -i '/^other = /d' {pooler}"),
    ):
        shared = {host["name"]: host["shared"] for host in attach(production, "sharing")["hosts"]}
    assert all(key in reasons["etcd"] for reasons in shared.values())
    assert "192.0.2.99:5432" in shared["db2"]["pgbouncer"]
    assert "pgbouncer" not in shared["db1"]


@pytest.mark.xdist_group("repmgr")
def test_a_repmgr_cluster_is_attached_with_its_units(production_of):
    production = production_of("repmgr")
    production.cluster.restore()
    found = attach(production, "staging")
    assert (found["primary"], found["nodes"]) == ("db1", list(HOSTS))
    assert found["hosts"][0]["units"] == {"postgres": "postgresql@15-main", "repmgrd": "repmgrd"}
    assert at_desk(production, "load", "append", "--lab", "staging", "--duration", "3s").json["acked_writes"]

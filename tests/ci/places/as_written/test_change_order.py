"""The order of the printed steps. ``tests/nightly`` runs them on real clusters."""

import subprocess

import pytest
from changed_files import ON_HOSTS, PATRONI, SERVERS, change, sound_cluster
from many_entries import edit

from outlast._internal.deployment.model.parameters import STANDBY_LIMITS
from outlast._internal.review.files import review_files

UNIT = "db?/**/patroni.service"
ENDPOINTS = "db1:2379,db2:2379,db3:2379"


def restarts(steps):
    """Return the roles that the steps restart, in order, after checking that sh can parse them."""
    commands = [found[2] for step in steps if (found := ON_HOSTS.search(step))]
    subprocess.run(["sh", "-n"], input="\n".join(commands), text=True, check=True, timeout=60)
    restarting = [
        command
        for command in commands
        if "systemctl restart" in command or "stop_server\n" in command or "stop_server;" in command
    ]
    roles = ["primary" if "if ! is_standby" in command else "standbys" for command in restarting]
    return [role for index, role in enumerate(roles) if roles[index - 1 : index] != [role]]


@pytest.mark.parametrize("name", STANDBY_LIMITS)
def test_a_limit_rises_on_the_standbys_first_and_falls_on_the_primary_first(tmp_path, name):
    site = sound_cluster("repmgr", tmp_path)
    assert restarts(change(site, (SERVERS, "", f"{name} = 300\n"))) == ["standbys", "primary"]
    assert restarts(change(site, (SERVERS, "= 300", "= '200'"))) == ["primary", "standbys"]


@pytest.mark.parametrize("manager", ["repmgr", "pgpool", "pg_auto_failover"])
def test_a_removed_limit_falls_to_its_default_and_no_standby_is_edited_early(tmp_path, manager):
    site = sound_cluster(manager, tmp_path)
    change(site, (SERVERS, "", "max_worker_processes = 30\n"))
    steps = change(site, (SERVERS, "max_worker_processes = 30\n", ""))
    assert restarts(steps) == ["primary", "standbys"]
    first_edit = next(step for step in steps if "-max_worker_processes = 30" in step)
    assert first_edit.index("if ! is_standby") < first_edit.index("-max_worker_processes")
    assert "wait_for primary_has_at_most max_worker_processes 8" in "".join(steps)


def test_a_standby_keeps_a_falling_limit_while_another_rises(tmp_path):
    site = sound_cluster("repmgr", tmp_path)
    steps = change(site, (SERVERS, "", "max_connections = 50\nmax_wal_senders = 20\n"))
    assert restarts(steps) == ["standbys", "primary", "standbys"]
    text = "".join(steps)
    assert text.index("hold max_connections") < text.index("systemctl restart") < text.index("RESET max_conn")


def test_a_limit_that_would_differ_between_the_nodes_gets_no_steps(tmp_path):
    site = sound_cluster("repmgr", tmp_path)
    (only,) = change(site, ("db2/**/postgresql.conf", "", "max_connections = 50\n"))
    assert "no safe steps" in only and "max_connections lower on db2" in only
    item = next(item for item in review_files([str(site)]) if item.rule == "standby-limit")
    assert "the primary first if the value falls" in item.correction


def test_patroni_restarts_the_standbys_after_the_primary_when_a_limit_falls(tmp_path):
    site = sound_cluster("patroni", tmp_path)
    edit(site, PATRONI, "      parameters:\n", "      parameters:\n        max_connections: 200\n")
    text = "".join(change(site, (PATRONI, "        max_connections: 200\n", "")))
    assert text.index("if ! is_standby && { is_pending") < text.index("if is_standby && { is_pending")


@pytest.mark.parametrize(
    "move",
    [
        (PATRONI, "etcd3:", "etcd:"),
        (PATRONI, "etcd3:", "zookeeper:"),
        (PATRONI, "scope: shop", "scope: store"),
        (PATRONI, "scope: shop", "scope: shop\nnamespace: /db/"),
        (PATRONI, ENDPOINTS, "db1:12379,db2:12379,db3:12379"),
        (PATRONI, ENDPOINTS, "10.9.9.1:2379,10.9.9.2:2379"),
        ("db2/**/patroni.yml", "scope: shop", "scope: store"),
        (UNIT, "[Service]", "[Service]\nEnvironment=PATRONI_SCOPE=store"),
        (UNIT, "[Service]", "[Service]\nEnvironment=PATRONI_NAMESPACE=/db"),
        (UNIT, "[Service]", "[Service]\nEnvironment=PATRONI_ETCD_HOSTS=db1:2379"),
        (UNIT, "[Service]", "[Service]\nEnvironment=PATRONI_ETCD3_HOSTS=10.9.9.1:2379"),
    ],
)
def test_a_change_that_moves_patronis_keys_gets_no_steps(tmp_path, move):
    (only,) = change(sound_cluster("patroni", tmp_path), move)
    assert "no safe steps" in only and "moves Patroni's keys" in only and not ON_HOSTS.search(only)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (ENDPOINTS, "127.0.0.1:2379"),
        (ENDPOINTS, "192.0.2.13:2379"),
        ("scope:", "namespace: /service/\nscope:"),
    ],
)
def test_a_change_that_keeps_patronis_keys_gets_steps(tmp_path, old, new):
    steps = change(sound_cluster("patroni", tmp_path), (PATRONI, old, new))
    assert any("systemctl restart patroni" in step for step in steps)

"""A translation does not fail for a part that it replaced, and does not guess the cluster manager."""

from __future__ import annotations

import pytest
from program import outlast_in_process
from sound_files import PATRONI, PGPOOL, POOLED, REPMGR, edited, imported, write

from outlast._internal.base.config import load_cluster, to_document
from outlast._internal.base.config.writing import written
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.lab_differences import unless_replaced

AUTOBASE = """\
[etcd_cluster]
198.51.100.[1:3]
[master]
198.51.100.7
[replica]
198.51.100.8
[postgres_cluster:children]
master
replica
"""
KEEPALIVED = "vrrp_instance db {\n  virtual_ipaddress { 192.0.2.50 }\n}\n"
OPERATOR = (
    "apiVersion: acid.zalan.do/v1\nkind: postgresql\nmetadata: {name: shop}\nspec: {numberOfInstances: 3}\n"
)
CHECKS = ("outage", "stale_reads", "split_brain", "recovery", "lost_writes")


def cluster_of(directory, files, **options):
    """Return the cluster as a run stores it, after the way through a cluster file."""
    file = directory / "cluster.yaml"
    file.write_text(written(imported(directory, files, **options).spec))
    return to_document(load_cluster(file))


def failing(cluster):
    return [
        name for name in CHECKS if unless_replaced(Finding(name, Verdict.FAIL, ""), cluster).verdict == "fail"
    ]


@pytest.mark.parametrize("files", [PATRONI, POOLED, REPMGR])
def test_no_failure_is_excused_if_nothing_was_replaced(tmp_path, files):
    assert failing(cluster_of(tmp_path, files)) == list(CHECKS)


@pytest.mark.parametrize(
    "files",
    [
        {"inventory": AUTOBASE},
        PATRONI | {"keepalived.conf": KEEPALIVED},
        {name: text for name, text in POOLED.items() if name != "haproxy.cfg"},
    ],
    ids=["autobase", "virtual-ip", "added-haproxy"],
)
def test_a_replaced_route_excuses_only_what_clients_see(tmp_path, files):
    assert failing(cluster_of(tmp_path, files)) == ["split_brain", "recovery", "lost_writes"]


@pytest.mark.parametrize(
    ("files", "options"),
    [
        (edited(PATRONI, "etcd3:", "zookeeper:"), {}),
        ({"shop.yaml": OPERATOR}, {}),
        (PGPOOL, {}),
        (REPMGR, {"system": "patroni"}),
    ],
    ids=["dcs", "operator", "failover-script", "manager"],
)
def test_a_replaced_failover_excuses_all_but_asynchronous_loss(tmp_path, files, options):
    cluster = cluster_of(tmp_path, files, **options)
    assert failing(cluster | {"sync": "on"}) == []
    assert failing(cluster | {"sync": "off"}) == ["lost_writes"]


def test_writes_lost_under_an_assumed_synchronous_mode_are_excused(tmp_path):
    cluster = cluster_of(tmp_path, {"haproxy.cfg": PATRONI["haproxy.cfg"]})
    assert (cluster["sync"], failing(cluster)) == ("off", [])


def test_an_excused_failure_names_the_part_and_counts_once_differences_are_accepted(tmp_path):
    cluster = cluster_of(tmp_path, {"inventory": AUTOBASE})
    excused = unless_replaced(Finding("outage", Verdict.FAIL, "writes stopped for 70 s"), cluster)
    assert excused.verdict == "unknown"
    assert "the playbook places and configures pgbouncer" in excused.summary
    assert unless_replaced(Finding("outage", Verdict.PASS, ""), cluster).verdict == "pass"
    assert failing(cluster | {"accept_differences": True}) == list(CHECKS)
    harmless = [entry | {"decisive": False} for entry in cluster["differences"]]
    assert failing(cluster | {"differences": harmless}) == list(CHECKS)


@pytest.mark.parametrize(
    ("name", "text", "reason"),
    [
        ("db.yml", "postgresql_version: 16\nrepmgr_node_priority: 10\n", "deploys repmgr"),
        ("db.yml", "postgresql_version: 16\npgpool_port: 9999\n", "deploys Pgpool-II"),
        ("db.yml", "postgresql_version: 16\n", "cannot determine the cluster manager"),
        ("hosts.ini", AUTOBASE + "[all:vars]\nrepmgr_user=repmgr\n", "deploys repmgr"),
        ("hosts.ini", "[master]\ndb1\n[replica]\ndb2\n", "cannot determine the cluster manager"),
        ("hosts.ini", "[postgres_cluster]\ndb1\ndb2\n", "cannot determine the cluster manager"),
    ],
)
def test_files_that_name_no_manager_are_refused_until_one_is_chosen(tmp_path, name, text, reason):
    write(tmp_path, {name: text})
    refused = outlast_in_process("import", str(tmp_path / name))
    assert refused.code == 64
    assert reason in refused.err
    assert "--system" in refused.err
    assert (
        outlast_in_process("import", str(tmp_path / name), "--system", "repmgr", "--json").json["system"]
        == "repmgr"
    )


def test_a_lone_proxy_is_imported_with_an_unknown_manager_that_decides_no_verdict(tmp_path):
    write(tmp_path, {"pgbouncer.ini": POOLED["pgbouncer.ini"]})
    cluster = outlast_in_process("import", str(tmp_path / "pgbouncer.ini"), "--json").json["cluster"]
    (manager,) = (entry for entry in cluster["differences"] if "manager is unknown" in entry["yours"])
    assert manager["replaces"] == "failover"


def test_a_variable_of_patroni_names_the_manager(tmp_path):
    assert (
        imported(tmp_path, {"db.yml": "postgresql_version: 16\npatroni_ttl: 40\n"}).spec.system == "patroni"
    )

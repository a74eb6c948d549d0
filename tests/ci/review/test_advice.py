"""The review's corrections fit the topology, state their cost, and agree with each other."""

import re

import pytest
from advised_clusters import EACH_CORRECTION, findings, follow, printed_settings, write_cluster

from outlast._internal.base.config import load_cluster
from outlast._internal.places.as_written.section import facts_of

ALL_AT_ONCE = {
    "repmgr": {
        "reconnect_attempts": "1",
        "reconnect_interval": "120",
        "wal_sender_timeout": "0",
        "child_nodes_connected_min_count": "2",
    },
    "patroni": {"ttl": "120", "loop_wait": "60", "retry_timeout": "60", "synchronous_mode_strict": "true"},
    "pgpool": {
        "health_check_max_retries": "0",
        "health_check_retry_delay": "90",
        "health_check_timeout": "0",
    },
}
"""Settings that break as many rules about the same timeouts as possible."""


@pytest.mark.parametrize(
    ("manager", "topology", "rule", "given"), EACH_CORRECTION.values(), ids=list(EACH_CORRECTION)
)
def test_a_correction_states_its_cost_and_leaves_no_new_mistake(tmp_path, manager, topology, rule, given):
    before = findings(write_cluster(tmp_path, manager, topology, given))
    assert before[rule].cost

    follow(tmp_path, rule)

    after = findings(tmp_path)
    assert rule not in after
    assert [name for name in after.keys() - before.keys() if not after[name].is_trade_off] == []


@pytest.mark.parametrize(
    ("manager", "topology", "rule", "given"),
    [
        ("repmgr", "two", "asynchronous", {}),
        ("repmgr", "witness", "asynchronous", {}),
        ("patroni", "two", "patroni-not-strict", {"synchronous_mode": "true"}),
    ],
)
def test_commits_insist_on_a_standby_only_once_there_are_two(tmp_path, manager, topology, rule, given):
    item = findings(write_cluster(tmp_path, manager, topology, given))[rule]
    assert "run at least two standbys, and only then set it" in item.correction
    assert "losing either stops writes" in item.cost


def test_strict_mode_is_not_advised_outright_if_the_number_of_nodes_is_unknown(tmp_path):
    write_cluster(tmp_path, "patroni", "two")
    for name in ("db2.yml", "haproxy.cfg"):
        (tmp_path / name).unlink()
    item = findings(tmp_path)["patroni-asynchronous"]
    assert printed_settings(item) == {"synchronous_mode": "true"}
    assert "losing either then stops writes" in item.cost


@pytest.mark.parametrize(("topology", "is_reported"), [("two", True), ("witness", True), ("three", False)])
def test_a_witness_is_not_a_spare_standby(tmp_path, topology, is_reported):
    write_cluster(tmp_path, "repmgr", topology, {"synchronous_standby_names": "'ANY 1 (*)'"})
    assert ("no-spare-sync-standby" in findings(tmp_path)) is is_reported


def test_a_witness_is_neither_a_node_of_the_lab_nor_a_target_of_its_clients(tmp_path):
    spec = load_cluster(str(write_cluster(tmp_path, "repmgr", "witness")))
    assert [node.name for node in spec.nodes] == ["db1", "db2"]
    assert facts_of(spec)["entry"].startswith("host=db1,db2 ")


def test_a_fence_is_advised_with_a_threshold_that_spares_one_standby(tmp_path):
    write_cluster(tmp_path, "repmgr", "three", {"child_nodes_connected_min_count": "2"})
    follow(tmp_path, "repmgr-no-fencing")
    assert "repmgr-fences-healthy-primary" not in findings(tmp_path)


def moves(item, given):
    """Yield each of the given settings that a correction moves, with whether it goes up."""
    for verb, name in re.findall(r"\b(Raise|Lower) (\w+)", item.correction):
        subjects = re.findall(r"\w+_\w+", item.summary) if name in ("it", "them") else [name]
        yield from ((subject, verb == "Raise") for subject in subjects)
    for name, value in printed_settings(item).items():
        if given.get(name, "").isdecimal() and (number := re.match(r"\d+", value)):
            yield name, int(number[0]) > int(given[name])


@pytest.mark.parametrize(
    ("manager", "topology"),
    [
        ("repmgr", "two"),
        ("repmgr", "witness"),
        ("repmgr", "three"),
        ("patroni", "two"),
        ("patroni", "three"),
        ("pgpool", "three"),
    ],
)
def test_one_review_never_moves_a_setting_in_both_directions(tmp_path, manager, topology):
    given = ALL_AT_ONCE[manager]
    items = findings(write_cluster(tmp_path, manager, topology, given)).values()
    advised = {move for item in items for move in moves(item, given)}
    assert advised
    assert [name for name, is_up in advised if (name, not is_up) in advised] == []

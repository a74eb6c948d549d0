"""A stored spec loads to the spec that was stored."""

import json

import pytest

from outlast._internal.base.config import drill_names, load_cluster, load_drill, preset_names, to_document
from outlast._internal.base.config.loader import stored_drill
from outlast._internal.base.config.unstated import unstated_keys, without_keys
from outlast._internal.base.config.writing import written, written_drill


@pytest.mark.parametrize("name", preset_names())
def test_a_cluster_round_trips_through_json(tmp_path, name):
    spec = load_cluster(
        name, ["nodes.0.tags={zone: a}", "postgresql.parameters.a=1.5"] if name == "six-node" else []
    )
    path = tmp_path / "stored.json"
    path.write_text(json.dumps(to_document(spec)))
    assert load_cluster(path) == spec


@pytest.mark.parametrize("name", drill_names())
def test_a_drill_round_trips_through_json(tmp_path, name):
    overrides = [
        "workload.bank={clients: {follow: 2, pinned: on}, accounts: [1, 2]}",
        *(["timeline.0.every=3s", "timeline.0.heal=2s"] if load_drill(name).timeline else []),
        "cluster={preset: patroni, sync: on, postgresql: {parameters: {a: 1}}}",
        "needs=[pausable]",
        "checks.outage_s=1m",
    ]
    drill = load_drill(name, overrides)
    path = tmp_path / "stored.json"
    path.write_text(json.dumps(to_document(drill)))
    assert load_drill(path) == drill


def test_a_stored_cluster_spells_out_its_defaults():
    document = to_document(load_cluster("patroni"))
    assert document["fsync"] is True
    assert document["nodes"][0] == {
        "name": "pg-node-1",
        "address": "172.28.0.11",
        "role": "primary",
        "priority": None,
        "tags": {},
    }


def test_one_override_unpins_the_ports_of_a_stored_cluster(tmp_path):
    path = tmp_path / "stored.json"
    path.write_text(json.dumps(to_document(load_cluster("six-node"))))
    assert {node.port for node in load_cluster(path, ["ports={}"]).nodes} == {None}


def test_a_written_cluster_keeps_empty_settings(tmp_path):
    spec = load_cluster(
        "six-node", ['postgresql.parameters={log_line_prefix: ""}', 'nodes.0.tags={rack: ""}']
    )
    path = tmp_path / "cluster.yaml"
    path.write_text(written(spec))
    assert load_cluster(path) == spec


@pytest.mark.parametrize("clients", [{"follow": 2}, {"follow": 2, "pinned": False}])
def test_a_written_drill_states_pinned_only_if_the_original_did(tmp_path, clients):
    path = tmp_path / "drill.yaml"
    path.write_text(written_drill(stored_drill({"workload": {"append": {"clients": clients}}}, "test"), None))
    assert load_drill(path).workload["append"].clients.states_pinned is ("pinned" in clients)


def test_a_stored_drill_can_be_loaded_without_the_keys_that_it_did_not_state():
    kill = {"at": 1, "fault": "process_kill", "on": "primary"}
    drill = stored_drill({"workload": "append", "timeline": [kill, kill | {"heal": "end"}]}, "test")
    again = stored_drill(without_keys(to_document(drill), unstated_keys(drill)), "test")
    assert [entry.states_heal for entry in again.timeline] == [False, True]
    assert not again.workload["append"].clients.states_pinned

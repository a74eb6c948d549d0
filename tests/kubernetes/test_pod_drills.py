"""Pods are deleted and evicted, and nodes are drained, from outside the pod network."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from kubernetes.api import resource, wait
from kubernetes.database import Database
from program import Done, outlast
from ruamel.yaml import YAML

from kubernetes import traces

pytestmark = pytest.mark.timeout(400)

NODE_RULES = [
    {"apiGroups": [""], "resources": ["nodes"], "verbs": ["get", "list", "patch"]},
    {"apiGroups": [""], "resources": ["pods"], "verbs": ["list"]},
]


@pytest.fixture(autouse=True)
def _nothing_is_left(database: Database, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path))
    yield
    assert traces.objects(database) + traces.in_database(database) == []


def attach(database: Database, fault: str) -> None:
    done = outlast("attach", database.url, "--allow", "load", "--allow", f"faults={fault}")
    assert done.code == 0, done.err


def drill(name: str, *options: str) -> Done:
    return outlast("drill", name, "--lab", "orders", *options, timeout_s=300)


def check(done: Done, name: str) -> dict[str, Any]:
    return next(one for one in done.json["checks"] if one["name"] == name)


def uids(database: Database) -> dict[str, str]:
    return {name: pod["metadata"]["uid"] for name, pod in database.pods().items()}


def test_the_role_edit_suffices_for_a_verdict_on_a_deletion(database: Database) -> None:
    database.set_synchronous(True)
    attach(database, "pod_delete")
    before, primary = uids(database), str(database.primary())
    planned = drill("pod-delete", "--dry-run")
    assert f"delete pod {primary} (UID {before[primary]})" in planned.out, planned
    assert uids(database) == before
    done = drill("pod-delete", "--json")
    assert done.json["verdict"] == "pass", done
    assert [name for name, uid in uids(database).items() if uid != before[name]] == [primary]


def test_a_drain_needs_more_than_edit_and_ends_with_an_uncordon(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    database.set_synchronous(True)
    attach(database, "node_drain")
    before, primary = uids(database), database.primary()
    refused = drill("node-drain")
    assert refused.code == 64 and "does not permit you to get nodes" in refused.err, refused
    assert "starting the workload" not in refused.err
    assert uids(database) == before
    monkeypatch.setenv("KUBECONFIG", str(database.api.add_user("drainer", database.namespace)))
    database.api.grant("drainer", NODE_RULES)
    neighbor = {
        "nodeName": database.node_of(str(primary)),
        "containers": [{"name": "postgres", "image": "none", "imagePullPolicy": "Never"}],
    }
    pod = resource("v1", "Pod", "billing-1", spec=neighbor)
    pod["metadata"]["labels"] = {"cnpg.io/cluster": "billing", "cnpg.io/podRole": "instance"}
    database.api.request("POST", "/api/v1/namespaces/default/pods", pod)
    try:
        refused = drill("node-drain")
        assert refused.code == 64 and "default/billing" in refused.err, refused
        assert uids(database) == before
        yaml, file = YAML(), Path("orders.yaml")
        document = yaml.load(file)
        document["kubernetes"]["drain_may_affect"] = ["default/billing"]
        yaml.dump(document, file)
        assert outlast("attach", str(file), "--allow", "load", "--allow", "faults=node_drain").code == 0
        planned = drill("node-drain", "--dry-run")
        assert planned.code == 0 and "default/billing" in planned.out, planned
        done = drill("node-drain", "--json")
    finally:
        database.api.kubectl("delete", "pod", "billing-1", "--namespace=default", "--force")
    assert done.json["verdict"] == "pass", done
    assert database.primary() != primary


@pytest.mark.slow
def test_an_eviction_that_a_budget_never_allows_is_skipped(database: Database) -> None:
    attach(database, "pod_evict")
    before = uids(database)
    budgets = f"/apis/policy/v1/namespaces/{database.namespace}/poddisruptionbudgets"
    spec = {"minAvailable": 1, "selector": {"matchLabels": {"role": "primary"}}}
    database.api.request("POST", budgets, resource("policy/v1", "PodDisruptionBudget", "primary", spec=spec))
    try:
        wait(lambda: database.api.get(f"{budgets}/primary")["status"].get("observedGeneration"), "its status")
        done = drill("pod-evict")
        suite = outlast("suite", "kubernetes", "--lab", "orders", timeout_s=300)
    finally:
        database.api.request("DELETE", f"{budgets}/primary")
    assert done.code == 64 and "starting the workload" not in done.err, done
    assert "the PodDisruptionBudget primary refused the eviction" in done.err
    lines = (suite.out + suite.err).lower().splitlines()
    assert any("pod-evict" in line and "skip" in line for line in lines), suite
    assert "PodDisruptionBudget" in suite.out + suite.err, suite
    assert uids(database) == before


@pytest.mark.slow
def test_a_pod_that_stays_pending_is_named_with_the_reason(database: Database) -> None:
    attach(database, "pod_delete")
    primary = str(database.primary())
    machine = database.node_of(primary)
    database.api.kubectl("cordon", machine)
    try:
        done = drill("pod-delete", "--json", "--set", "duration=8s", "--set", "recovery=3s")
    finally:
        database.api.kubectl("uncordon", machine)
    assert done.code != 0, done
    assert f"the pod {primary} is Pending: Unschedulable" in done.out, done
    database.wait_until_healthy()


@pytest.mark.slow
def test_a_smart_shutdown_counts_as_downtime_for_new_connections(database: Database) -> None:
    def replace_pods(grace_s, lifecycle):
        spec = {
            "terminationGracePeriodSeconds": grace_s,
            "containers": [{"name": "postgres", "lifecycle": lifecycle}],
        }
        where = ["--namespace", database.namespace]
        patch = json.dumps({"spec": {"template": {"spec": spec}}})
        database.api.kubectl("patch", *where, f"statefulset/{database.name}", "--patch", patch)
        database.api.kubectl("delete", "pods", *where, "--grace-period=5", *database.pods())
        database.wait_until_healthy()

    usual_grace_s = database.pods()[str(database.primary())]["spec"]["terminationGracePeriodSeconds"]
    stop = "pg_ctl stop -D $PATRONI_POSTGRESQL_DATA_DIR -m smart -t 40 || true"
    try:
        replace_pods(1800, {"preStop": {"exec": {"command": ["sh", "-c", stop]}}})
        attach(database, "pod_delete")
        done = drill("pod-delete", "--json", "--set", "checks.outage_s=20s")
    finally:
        replace_pods(usual_grace_s, None)
    assert done.json["verdict"] == "fail" and done.json["connect_outage_s"] > 35, done


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_in_place_each_instance_takes_over_from_a_deleted_pod(database: Database) -> None:
    attach(database, "all")
    done = outlast("assess", "orders", "--in-place", "--yes", "--only", "tour", "--json", timeout_s=800)
    assert done.json["selected_verdict"] == "pass", done.err
    duties = done.json["coverage"]
    assert [duty["state"] for duty in duties if duty["duty"] == "takes over"] == ["proved"] * 3
    assert ["--allow rebuilds" in duty["reason"] for duty in duties if duty["duty"] == "rejoins"] == [
        True
    ] * 3

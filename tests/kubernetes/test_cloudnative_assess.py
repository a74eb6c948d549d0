"""``outlast assess`` against the real CloudNativePG: on a scratch copy, and in place."""

from __future__ import annotations

import os
import shlex
import signal
import subprocess
from pathlib import Path

import pytest
from kubernetes.api import CONTEXT, wait
from kubernetes.cloudnative import DEPLOYMENT, NAMESPACE
from kubernetes.cloudnative_database import CloudNativeDatabase
from program import command, outlast

import kubernetes

DEFAULT = """apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata:
  name: shop
spec:
  instances: 3
  storage:
    size: 1Gi
"""
PRODUCTION = Path(kubernetes.__file__).with_name("manifests") / "production.yaml"
ON_A_COPY = ("assess", "db.yaml", "--kubernetes", CONTEXT)


def remains(cluster):
    """Return the scratch namespaces, their volumes, and the nodes that are cordoned or not ready."""
    api = cluster.api
    namespaces = api.get("/api/v1/namespaces?labelSelector=outlast-scratch")["items"]
    claims = [volume["spec"]["claimRef"] for volume in api.get("/api/v1/persistentvolumes")["items"]]
    return [
        *(namespace["metadata"]["name"] for namespace in namespaces),
        *(claim["name"] for claim in claims if claim["namespace"].startswith("outlast-")),
        *(
            node["metadata"]["name"]
            for node in api.get("/api/v1/nodes")["items"]
            if node["spec"].get("taints")
        ),
    ]


@pytest.fixture
def cluster(cloudnative_admin):
    Path("db.yaml").write_text(DEFAULT)
    yield cloudnative_admin
    wait(lambda: not remains(cloudnative_admin), "the copy and its faults to be gone", 400)


@pytest.mark.slow
@pytest.mark.timeout(1800)
def test_a_default_cluster_loses_writes_to_a_second_primary_and_the_patch_removes_both(cluster):
    done = outlast(*ON_A_COPY, "--only", "primary-partition", "--json", timeout_s=1500)
    assert done.code == 1, done.err
    (before,), (after,) = done.json["tested"], done.json["tested_with_fix"]
    assert before["acked_lost"] > 0 and before["two_writers_s"] > 0
    assert (after["acked_lost"], after["two_writers_s"]) == (0, 0)
    assert all("smart shutdown" in finding["cause"] for finding in done.json["findings"])
    subprocess.run(["git", "apply", done.json["patch_file"]], check=True)
    assert "smartShutdownTimeout: 0" in Path("db.yaml").read_text()


@pytest.mark.timeout(900)
def test_a_production_manifest_runs_without_its_secrets_and_through_its_pooler(cluster):
    options = ("--kubernetes", CONTEXT, "--only", "pooler-lost,switchover", "--accept-differences", "--json")
    done = outlast("assess", str(PRODUCTION), *options, timeout_s=700)
    assert done.json["selected_verdict"] == "pass", done.err
    assert [failure["acked"] > 0 for failure in done.json["tested"]] == [True, True]
    (network,) = [found for found in done.json["differences"] if found["yours"] == "the network"]
    assert network["lab"].endswith("the test cluster does not enforce it")
    assert not cluster.api.kubectl("get", "namespace", "production", "--ignore-not-found")


@pytest.mark.slow
@pytest.mark.timeout(1800)
def test_a_chosen_instance_takes_over_and_the_diverged_one_rejoins(cluster):
    safe = "  smartShutdownTimeout: 0\n  postgresql:\n    synchronous: {method: any, number: 1}\n"
    Path("db.yaml").write_text(DEFAULT + safe)
    done = outlast(*ON_A_COPY, "--only", "tour-shop-2-to-shop-3", "--json", timeout_s=1500)
    assert done.json["selected_verdict"] == "pass", done.err
    proved = [duty for duty in done.json["coverage"] if duty["state"] == "proved" and not duty["label"]]
    assert {(duty["host"], duty["duty"]) for duty in proved} >= {
        ("shop-3", "takes over"),
        ("shop-2", "rejoins"),
    }


@pytest.mark.timeout(900)
def test_a_single_instance_is_restarted(cluster):
    Path("db.yaml").write_text(DEFAULT.replace("instances: 3", "instances: 1"))
    done = outlast(*ON_A_COPY, "--only", "postgres-kill", "--json", timeout_s=700)
    assert done.json["selected_verdict"] == "pass", done.err
    assert done.json["tested"][0]["outage_s"] > 1


def test_a_misspelt_key_is_rejected_with_the_api_servers_error(cluster):
    Path("db.yaml").write_text(DEFAULT + "  smartShutdownTimout: 0\n")
    done = outlast(*ON_A_COPY)
    assert done.code == 64
    assert "smartShutdownTimout" in done.err
    assert "--validate=false" not in done.err


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("failure", "fault"), [("node-lost", "node_partition"), ("operator-down", "operator_stop")]
)
def test_a_killed_assessment_leaves_no_namespace_and_no_fault(cluster, failure, fault):
    def operator_replicas():
        return cluster.api.kubectl(
            "get", "--namespace", NAMESPACE, DEPLOYMENT, "--output=jsonpath={.spec.replicas}"
        )

    def is_injected():
        tables = [node.machine.run("nft", "list", "tables") for node in cluster.nodes.values()]
        return operator_replicas() == "0" or any("outlast-" in listed for listed in tables)

    Path("db.yaml").write_text(DEFAULT + "  smartShutdownTimeout: 0\n")
    words = command(*ON_A_COPY, "--only", failure, "--allow", f"faults={fault}")
    with subprocess.Popen(words, start_new_session=True) as assessment:
        try:
            wait(is_injected, f"{fault} to be injected", 400)
        finally:
            os.killpg(assessment.pid, signal.SIGKILL)
    wait(lambda: not is_injected(), f"{fault} to be undone", 60)


@pytest.mark.timeout(900)
def test_in_place_the_printed_command_removes_the_finding(cluster):
    database = CloudNativeDatabase(cluster, "in-place")
    database.deploy()
    try:
        attached = outlast("attach", database.url, "--allow", "load", "--allow", "faults=all")
        assert attached.code == 0, attached.err
        options = ("assess", "shop", "--in-place", "--yes", "--rto", "45s", "--only", "pod-delete", "--json")
        before = outlast(*options, timeout_s=400).json
        assert before["verdict"] == "fail"
        ((step,),) = [change["steps"] for change in before["recommendation"]["changes"]]
        subprocess.run(shlex.split(step.partition("or run: ")[2]), check=True)
        assert outlast(*options, timeout_s=400).json["selected_verdict"] == "pass"
    finally:
        database.remove()

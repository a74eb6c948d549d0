"""Deletions, evictions and cordons against a real API server."""

from __future__ import annotations

import asyncio
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from kubernetes.api import CONTEXT, Api, resource, wait

from outlast._internal.base.errors import HostError, UnavailableError
from outlast._internal.places.kubernetes import cordon
from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError
from outlast._internal.places.kubernetes.neighbors import check_neighbors
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.pod_removal import BudgetError, Victim, delete, evict

NODE_RULES = [{"apiGroups": [""], "resources": ["nodes"], "verbs": ["get", "list", "patch"]}]
CORDON_AND_DIE = """
import asyncio, os, signal, sys
from outlast._internal.places.kubernetes import cordon
from outlast._internal.places.kubernetes.kubectl import Kubectl

asyncio.run(cordon.cordon(Kubectl(*sys.argv[1:]), sys.argv[2], "dead"))
print("cordoned", flush=True)
signal.pause()
"""


@pytest.fixture
def kubectl(namespace: str) -> Kubectl:
    return Kubectl(CONTEXT, namespace)


@pytest.fixture
def pod(api_server: Api, kubectl: Kubectl) -> Pod:
    """A running pod of a StatefulSet."""
    api_server.apply(resource("v1", "ServiceAccount", "default", kubectl.namespace))
    document = resource(
        "v1", "Pod", "db-0", spec={"nodeName": "n", "containers": [{"name": "c", "image": "i"}]}
    )
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "1", "controller": True}
    document["metadata"] |= {"labels": {"role": "primary"}, "ownerReferences": [owner]}
    api_server.request("POST", kubectl.path("pods"), document)
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    return Pod.of(api_server.request("PATCH", kubectl.path("pods", "db-0", "status"), {"status": status}))


@pytest.fixture
def node(api_server: Api, namespace: str) -> Iterator[str]:
    """The name of a node that the user may cordon."""
    api_server.request(
        "POST", "/api/v1/nodes", resource("v1", "Node", namespace, spec={"providerID": "test"})
    )
    api_server.grant(namespace, NODE_RULES)
    yield namespace
    api_server.request("DELETE", f"/api/v1/nodes/{namespace}")


def state_of(api: Api, node: str) -> tuple[bool, list[str]]:
    """Return whether a node is cordoned, and Outlast's marks on it."""
    found = api.get(f"/api/v1/nodes/{node}")
    keys = [*found["metadata"].get("labels", ()), *found["metadata"].get("annotations", ())]
    return found["spec"].get("unschedulable", False), [key for key in keys if "outlast" in key]


def pods_in(api: Api, kubectl: Kubectl) -> list[Pod]:
    return [Pod.of(one) for one in api.get(kubectl.path("pods"))["items"]]


async def test_neither_a_replacement_nor_a_dry_run_removes_a_pod(
    api_server: Api, kubectl: Kubectl, pod: Pod
) -> None:
    victim = Victim.of("db-0", pod)
    earlier = replace(victim, uid="00000000-0000-0000-0000-000000000000")
    for request in (delete(kubectl, earlier, force=True), evict(kubectl, earlier, 0)):
        with pytest.raises(HostError, match="Outlast did not remove any pod"):
            await request
    await delete(kubectl, victim, force=True, dry_run=True)
    await evict(kubectl, victim, 0, dry_run=True)
    assert pods_in(api_server, kubectl) == [pod]


async def test_only_a_forced_deletion_does_not_wait_for_the_kubelet(
    api_server: Api, kubectl: Kubectl, pod: Pod
) -> None:
    await delete(kubectl, Victim.of("db-0", pod), force=False)
    assert pods_in(api_server, kubectl) == [replace(pod, terminating=True)]
    await delete(kubectl, Victim.of("db-0", pod), force=True)
    assert pods_in(api_server, kubectl) == []


async def test_a_refused_eviction_names_the_budget(api_server: Api, kubectl: Kubectl, pod: Pod) -> None:
    budgets = f"/apis/policy/v1/namespaces/{kubectl.namespace}/poddisruptionbudgets"
    for name, operator in (("a-standbys", "NotIn"), ("primary", "In")):
        selector = {"matchExpressions": [{"key": "role", "operator": operator, "values": ["primary"]}]}
        spec = {"minAvailable": 1, "selector": selector}
        api_server.request("POST", budgets, resource("policy/v1", "PodDisruptionBudget", name, spec=spec))
        api_server.request("PATCH", f"{budgets}/{name}/status", {"status": {"observedGeneration": 1}})
    with pytest.raises(BudgetError, match="PodDisruptionBudget primary refused the eviction of db-0 for 1 s"):
        await evict(kubectl, Victim.of("db-0", pod), 1)
    for expected, is_permanent in ((1, True), (2, False)):
        status = {"desiredHealthy": 1, "currentHealthy": 1, "expectedPods": expected}
        api_server.request("PATCH", f"{budgets}/primary/status", {"status": status})
        with pytest.raises(BudgetError) as refused:
            await evict(kubectl, Victim.of("db-0", pod), 0, dry_run=True)
        assert refused.value.is_permanent is is_permanent
    assert pods_in(api_server, kubectl) == [pod]


@pytest.mark.parametrize("owners", [[], [{"kind": "ReplicaSet", "controller": True}]])
def test_a_pod_that_would_not_come_back_is_refused(owners: list[dict[str, Any]]) -> None:
    document = {"metadata": {"name": "db", "ownerReferences": owners}, "status": {"phase": "Running"}}
    with pytest.raises(HostError, match="would not be recreated under the same name"):
        Victim.of("db", Pod.of(document))


async def test_the_role_edit_may_not_cordon(kubectl: Kubectl) -> None:
    with pytest.raises(KubectlError, match="Kubernetes denied the request"):
        await cordon.check_allowed(kubectl, "any")


async def test_a_cordon_is_undone_with_its_marks(api_server: Api, kubectl: Kubectl, node: str) -> None:
    await cordon.check_allowed(kubectl, node)
    assert state_of(api_server, node) == (False, [])
    await cordon.cordon(kubectl, node, "mine")
    await cordon.uncordon(kubectl, node, "another")
    assert state_of(api_server, node)[0]
    for _ in range(2):
        await cordon.uncordon(kubectl, node, "mine")
        assert state_of(api_server, node) == (False, [])


@pytest.mark.parametrize("when", ["before", "afterwards"])
async def test_another_partys_cordon_is_not_lifted(
    api_server: Api, kubectl: Kubectl, node: str, when: str
) -> None:
    if when == "before":
        api_server.kubectl("cordon", node)
    await cordon.cordon(kubectl, node, "mine")
    if when == "afterwards":
        api_server.kubectl("uncordon", node)
        api_server.kubectl("cordon", node)
    await cordon.uncordon(kubectl, node, "mine")
    assert state_of(api_server, node) == (True, [])


@pytest.mark.parametrize("is_set_again", [False, True])
def test_the_janitor_lifts_only_its_own_cordon(
    api_server: Api, node: str, tmp_path: Path, is_set_again: bool
) -> None:
    with subprocess.Popen(
        [sys.executable, "-c", CORDON_AND_DIE, CONTEXT, node],
        stdout=subprocess.PIPE,
        env=os.environ | {"OUTLAST_STATE": str(tmp_path)},
        start_new_session=True,
    ) as outlast:
        assert outlast.stdout is not None
        assert outlast.stdout.readline() == b"cordoned\n"
        assert state_of(api_server, node)[0]
        if is_set_again:
            api_server.kubectl("uncordon", node)
            api_server.kubectl("cordon", node)
        os.killpg(outlast.pid, signal.SIGKILL)
    log = tmp_path / "janitor.log"
    assert f"uncordon {node}: done" in wait(log.read_text, "the janitor's log", 30)
    assert state_of(api_server, node) == (is_set_again, [])


async def test_another_machine_undoes_a_cordon_only_once_its_heartbeat_stops(
    api_server: Api, kubectl: Kubectl, node: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cordon, "HEARTBEAT_S", 0.2)
    before = asyncio.all_tasks()
    await cordon.cordon(kubectl, node, "live")
    with pytest.raises(HostError, match=f"another Outlast process is draining the node {node}"):
        await cordon.uncordon_abandoned(kubectl)
    (heartbeat,) = (task for task in asyncio.all_tasks() - before if task.get_name() == "heartbeat")
    heartbeat.cancel()
    await asyncio.wait([heartbeat])
    monkeypatch.setattr(cordon, "SILENCE_S", 0)
    assert await cordon.uncordon_abandoned(kubectl) == [node]
    assert state_of(api_server, node) == (False, [])


async def test_a_cordon_that_is_set_again_during_healing_stays(
    api_server: Api, kubectl: Kubectl, node: str
) -> None:
    commands = ["uncordon", "cordon"]

    class Overtaken(Kubectl):
        async def run(self, *arguments: str, **options: Any) -> str:
            while arguments[0] == "patch" and commands:
                api_server.kubectl(commands.pop(0), node)
            return await super().run(*arguments, **options)

    await cordon.cordon(kubectl, node, "mine")
    await cordon.uncordon(Overtaken(CONTEXT, kubectl.namespace), node, "mine")
    assert state_of(api_server, node) == (True, [])


async def test_a_drain_needs_permission_for_every_other_database(
    api_server: Api, kubectl: Kubectl, node: str
) -> None:
    def create(namespace: str, name: str, machine: str, labels: dict[str, str]) -> str:
        pod = resource(
            "v1", "Pod", name, spec={"nodeName": machine, "containers": [{"name": "c", "image": "i"}]}
        )
        pod["metadata"]["labels"] = labels
        return str(api_server.request("POST", f"/api/v1/namespaces/{namespace}/pods", pod)["metadata"]["uid"])

    here, there = kubectl.namespace, f"{kubectl.namespace}-other"
    api_server.apply(resource("v1", "Namespace", there))
    orders = {"cnpg.io/cluster": "orders", "cnpg.io/podRole": "instance"}
    own = [create(here, "orders-1", node, orders)]
    create(there, "orders-2", "elsewhere", orders)
    create(there, "web", node, {})
    with pytest.raises(UnavailableError, match="unknown, because"):
        await check_neighbors(kubectl, node, own, [f"{there}/orders"])
    assert "unknown, because" in await check_neighbors(kubectl, node, own, ["*"])

    api_server.grant(here, [{"apiGroups": [""], "resources": ["pods"], "verbs": ["list"]}])
    assert "no other database" in await check_neighbors(kubectl, node, own, [])
    create(there, "orders-1", node, orders)
    create(here, "shop-0", node, {"application": "spilo", "cluster-name": "shop"})
    listed = f"{there}/orders (CloudNativePG pod orders-1); {here}/shop (Zalando pod shop-0)"
    with pytest.raises(UnavailableError) as refused:
        await check_neighbors(kubectl, node, own, [f"{here}/shop"])
    assert listed in refused.value.message
    assert listed in await check_neighbors(kubectl, node, own, [f"{here}/shop", f"{there}/orders"])

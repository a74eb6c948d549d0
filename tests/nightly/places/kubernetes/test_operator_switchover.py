"""The requests for a switchover that a real API server receives. The tests play the operator's part."""

from __future__ import annotations

import asyncio
import signal
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from kubernetes.api import CONTEXT, wait
from kubernetes.operator_objects import CRUNCHY, Objects

from outlast._internal.base.errors import OutlastError
from outlast._internal.places.attached.identity import ServerIdentity
from outlast._internal.places.attached.platforms import PlatformRequest
from outlast._internal.places.kubernetes.discovery.cluster_file import locate
from outlast._internal.places.kubernetes.kubectl import Kubectl
from outlast._internal.places.kubernetes.operators.by_resource import ResourceManager
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.switchover import BY_RESOURCE

TRIGGER = f"{CRUNCHY}/trigger-switchover"
LEADER, STANDBY = "orders-a-bcdf-0", "orders-a-ghjk-0"


@pytest.fixture(autouse=True)
def _state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path))


async def manager_in(namespace: str) -> ResourceManager:
    section = (await locate(PlatformRequest(f"k8s://{namespace}/orders"))).kubernetes
    kubectl = Kubectl(CONTEXT, namespace)

    async def pods() -> Mapping[str, Pod]:
        listed = [Pod.of(one, section.role_label) for one in await kubectl.items("pods", section.selector)]
        return {pod.name: pod for pod in listed}

    return BY_RESOURCE[section.operator](kubectl, section.resource, pods)


def editable(objects: Objects, operator: str = "crunchy") -> tuple[Any, Any]:
    found = objects.api.get(objects.path(operator))
    return found["spec"], found["metadata"].get("annotations", {})


def crunchy_request(objects: Objects) -> str:
    """Wait for Outlast's annotation, and return its value."""
    wait(lambda: editable(objects)[1].get(TRIGGER, "").startswith("outlast-"), "the annotation")
    return str(editable(objects)[1][TRIGGER])


def report_done(objects: Objects, trigger: str) -> None:
    objects.api.request(
        "PATCH", f"{objects.path('crunchy')}/status", {"status": {"patroni": {"switchover": trigger}}}
    )


async def test_cloudnative_pg_gets_the_status_that_its_own_plugin_writes(objects: Objects) -> None:
    objects.cloudnative()
    path = objects.path("cloudnative-pg")
    before, manager = objects.api.get(path), await manager_in(objects.namespace)
    assert (await manager.leadership()).leader == "orders-2"
    with pytest.raises(OutlastError, match="denied the switchover") as denied:
        await manager.switchover("orders-2", "orders-1")
    assert "patch on clusters/status" in str(denied.value.hint)
    objects.allow("cloudnative-pg", switchover=True)
    server = ServerIdentity("8", "orders", None, is_standby=False, slots=frozenset(), shows_slots=False)
    await manager.verify({"orders-2": server})
    with pytest.raises(OutlastError, match="a different system identifier"):
        await manager.switchover("orders-2", "orders-1")
    assert objects.api.get(path) == before

    await manager.verify({"orders-2": replace(server, system_id=before["status"]["systemID"])})
    with pytest.raises(OutlastError, match="no standby was proven to be caught up"):
        await manager.switchover("orders-2", None)
    assert objects.api.get(path) == before
    await manager.switchover("orders-2", "orders-3")
    after = objects.api.get(path)
    status = after["status"]
    assert (after["spec"], status["currentPrimary"]) == (before["spec"], "orders-2")
    assert (status["targetPrimary"], status["phase"]) == ("orders-3", "Switchover in progress")
    assert status["phaseReason"] == "Switching over to orders-3" and status[
        "targetPrimaryTimestamp"
    ].endswith("Z")
    conditions = {condition["type"]: condition["status"] for condition in status["conditions"]}
    assert conditions == {condition["type"]: "True" for condition in before["status"]["conditions"]} | {
        "Ready": "False"
    }
    with pytest.raises(OutlastError, match="as a stable primary"):
        await manager.switchover("orders-2", "orders-1")


async def test_cloudnative_pg_is_not_asked_during_a_failover(objects: Objects) -> None:
    objects.cloudnative("failover")
    objects.allow("cloudnative-pg", switchover=True)
    before, manager = objects.api.get(objects.path("cloudnative-pg")), await manager_in(objects.namespace)
    assert (await manager.leadership()).leader is None
    with pytest.raises(OutlastError, match="the primary orders-1 has no pod"):
        await manager.switchover("orders-1", "orders-3")
    with pytest.raises(OutlastError, match="does not yet report orders-2 as a stable primary"):
        await manager.switchover("orders-2", "orders-3")
    assert objects.api.get(objects.path("cloudnative-pg")) == before


@pytest.mark.parametrize(
    "spec",
    [{}, {"patroni": {"switchover": {"enabled": False, "type": "Failover", "targetInstance": "other"}}}],
)
async def test_crunchy_is_asked_for_a_switchover_and_its_spec_is_restored(
    objects: Objects, spec: dict[str, Any]
) -> None:
    objects.crunchy(**spec)
    objects.allow("crunchy", switchover=True)
    before, manager = editable(objects), await manager_in(objects.namespace)
    asking = asyncio.create_task(manager.switchover(LEADER, STANDBY))
    trigger = await asyncio.to_thread(crunchy_request, objects)
    asked = editable(objects)[0]["patroni"]["switchover"]
    assert asked == {"enabled": True, "type": "Switchover", "targetInstance": "orders-a-ghjk"}
    report_done(objects, trigger)
    await asking
    assert editable(objects) == before


async def test_crunchys_earlier_trigger_is_not_armed_again(objects: Objects) -> None:
    objects.crunchy(patroni={"switchover": {"enabled": True}})
    objects.allow("crunchy", switchover=True)
    objects.api.request("PATCH", objects.path("crunchy"), {"metadata": {"annotations": {TRIGGER: "monday"}}})
    (spec, _), manager = editable(objects), await manager_in(objects.namespace)
    with pytest.raises(OutlastError, match="has not finished the switchover"):
        await manager.switchover(LEADER, None)
    report_done(objects, "monday")
    asking = asyncio.create_task(manager.switchover(LEADER, None))
    report_done(objects, await asyncio.to_thread(crunchy_request, objects))
    await asking
    assert editable(objects) == (spec, {})


def test_crunchys_spec_is_restored_when_outlast_is_killed(objects: Objects) -> None:
    objects.crunchy()
    objects.allow("crunchy", switchover=True)
    before = editable(objects)
    script = (
        f"import asyncio, sys; sys.path[:0] = {sys.path!r}; from {__name__} import manager_in\n"
        f"async def main(): await (await manager_in({objects.namespace!r})).switchover({LEADER!r}, None)\n"
        "asyncio.run(main())"
    )
    with subprocess.Popen([sys.executable, "-c", script]) as process:
        try:
            crunchy_request(objects)
        finally:
            process.send_signal(signal.SIGKILL)
    wait(lambda: editable(objects) == before, "the janitor")


async def test_percona_is_asked_through_its_own_resource(objects: Objects) -> None:
    objects.crunchy("percona", users=[{"name": "shop", "secretName": "custom"}])
    objects.secret("custom", {"user": "shop", "password": "unused"})
    objects.allow("percona", switchover=True)
    section = (await locate(PlatformRequest(f"k8s://{objects.namespace}/orders"))).kubernetes
    assert (section.operator, section.secret) == ("percona", "custom")
    before, manager = editable(objects, "percona"), await manager_in(objects.namespace)
    asking = asyncio.create_task(manager.switchover(LEADER, STANDBY))
    await asyncio.to_thread(wait, lambda: TRIGGER in editable(objects, "percona")[1], "the annotation")
    assert editable(objects, "percona")[0]["patroni"]["switchover"]["targetInstance"] == "orders-a-ghjk"
    promoted = {"metadata": {"labels": {f"{CRUNCHY}/role": "primary"}}}
    objects.api.request("PATCH", f"/api/v1/namespaces/{objects.namespace}/pods/{STANDBY}", promoted)
    await asking
    assert editable(objects, "percona") == before

    earlier = {"metadata": {"annotations": {"pgv2.percona.com/trigger-switchover": "monday"}}}
    objects.api.request("PATCH", objects.path("percona"), earlier)
    with pytest.raises(OutlastError, match="repeated switchovers"):
        await manager.switchover(STANDBY, LEADER)


async def test_a_resource_that_percona_generates_is_not_patched(objects: Objects) -> None:
    objects.crunchy()
    objects.allow("crunchy", switchover=True)
    owner = {"apiVersion": "pgv2.percona.com/v2", "kind": "PerconaPGCluster", "name": "orders", "uid": "1"}
    before = objects.api.request("PATCH", objects.path("crunchy"), {"metadata": {"ownerReferences": [owner]}})
    with pytest.raises(OutlastError, match="Percona's operator manages orders"):
        await (await manager_in(objects.namespace)).switchover(LEADER, STANDBY)
    assert objects.api.get(objects.path("crunchy")) == before

"""What the relay needs of a real API server: admission, pods' addresses, and the Secret."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

import pytest
from kubernetes.api import Api, resource
from waiting import until_async

from outlast._internal.base.errors import UnavailableError
from outlast._internal.places.attached.spec import AttachedNode
from outlast._internal.places.kubernetes.kubectl import Kubectl
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.pod_watch import PodWatch
from outlast._internal.places.kubernetes.pod_witness import renamed_pods
from outlast._internal.places.kubernetes.relay_manifest import RelayPlan, relay_manifest
from outlast._internal.places.kubernetes.secret_passfile import SecretPassfile
from outlast._internal.places.kubernetes.spec import KubernetesSection, KubernetesSpec


def database_pod(name: str) -> dict[str, Any]:
    spec = {
        "nodeName": "node-1",
        "automountServiceAccountToken": False,
        "imagePullSecrets": [{"name": "registry"}],
        "containers": [{"name": "postgres", "image": "example.test/postgres:1"}],
    }
    metadata = {"name": name, "labels": {"app": "db", "role": "primary"}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


async def test_pod_security_restricted_admits_the_relay(api_server: Api, namespace: str) -> None:
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    api_server.request("PATCH", f"/api/v1/namespaces/{namespace}", {"metadata": {"labels": labels}})
    pods = [Pod.of(database_pod("db-0"))]
    plan = RelayPlan(pods=pods, container="", image="", python="python3", deadline_s=60, never_on=["a", "b"])
    spec = (await Kubectl("", namespace).create(relay_manifest("relay", plan)))["spec"]
    assert spec["containers"][0]["image"] == "example.test/postgres:1"
    assert spec["imagePullSecrets"] == [{"name": "registry"}]
    assert "volumes" not in spec, "no token is mounted"


async def test_an_address_that_another_pod_may_have_is_not_offered(api_server: Api, namespace: str) -> None:
    kubectl = Kubectl("", namespace)

    def run(name: str, ready: str) -> None:
        api_server.request("POST", kubectl.path("pods"), database_pod(name))
        status = {"phase": "Running", "podIP": "10.0.0.7", "conditions": [{"type": "Ready", "status": ready}]}
        api_server.request("PATCH", kubectl.path("pods", name, "status"), {"status": status})

    watch = PodWatch(kubectl, {"labelSelector": "app=db"})
    following = asyncio.create_task(watch.follow())
    try:
        run("db-0", "False")
        await until_async(lambda: watch.address("db-0") == "10.0.0.7", "the address")
        run("db-1", "True")
        await until_async(lambda: watch.address("db-1") == "10.0.0.7", "the address to change hands")
        assert watch.address("db-0") == ""
        api_server.request("DELETE", kubectl.path("pods", "db-1"))
        await until_async(lambda: watch.pods["db-1"].terminating, "the deletion to begin")
        assert watch.address("db-1") == ""
    finally:
        following.cancel()
        await asyncio.wait([following])


def test_a_pod_of_another_name_is_reported() -> None:
    attached = KubernetesSpec(
        name="db",
        nodes=(AttachedNode(name="db-1", host="db-1"),),
        kubernetes=KubernetesSection(context="test", namespace="shop", selector="app=db"),
    )
    assert renamed_pods(attached, {}) is None, "it may come back"
    error = renamed_pods(attached, {"db-2": Pod.of(database_pod("db-2"))})
    assert error is not None and "have changed (removed: db-1; new: db-2)" in error.message
    assert "k8s://shop/db" in str(error.hint)


async def test_the_password_file_follows_the_secret(api_server: Api, namespace: str) -> None:
    kubectl, passfile = Kubectl("", namespace), SecretPassfile("login", "password", "app")
    with pytest.raises(UnavailableError, match=r"Secret .*/login, .* does not exist"):
        await passfile.read(kubectl)
    secret = resource("v1", "Secret", "login", namespace, stringData={"password": "a:b\\c\n"})
    api_server.request("POST", kubectl.path("secrets"), secret)
    await passfile.read(kubectl)
    content = Path(passfile.path).read_text
    assert content() == "*:*:*:app:a\\:b\\\\c\n"
    passfile.clear()
    assert content() == ""

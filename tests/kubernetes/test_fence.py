"""The test of a copy's fence, with real pods.

The cluster's network plugin ignores policies, so where a test needs an effect, the nodes drop the packets instead.
"""

from __future__ import annotations

import asyncio
import secrets

import pytest
from kubernetes.api import CONTEXT

from kubernetes import images
from outlast._internal.assess.kubernetes import fence_probe
from outlast._internal.places.kubernetes.fence import ECHO_PORT, FENCE, fence_policy
from outlast._internal.places.kubernetes.kubectl import Kubectl
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.relay_manifest import RelayPlan


@pytest.fixture
def kubectl(database, kubernetes_cluster, monkeypatch):
    api, name = database.api, f"fenced-{secrets.token_hex(3)}"
    monkeypatch.setenv("KUBECONFIG", str(api.admin))
    api.kubectl("create", "namespace", name)
    on_nodes(
        kubernetes_cluster,
        "add table ip fence; add chain ip fence out { type filter hook forward priority 0; }",
    )
    yield Kubectl(CONTEXT, name)
    on_nodes(kubernetes_cluster, "delete table ip fence")
    api.kubectl("delete", "namespace", name, "--wait=false")


def on_nodes(cluster, nft_command):
    for node in cluster.nodes.values():
        node.machine.run("nft", nft_command)


@pytest.mark.parametrize(
    ("image", "dropped_ports", "problem"),
    [
        (images.PATRONI, "", "the test cluster does not enforce it"),
        (images.PATRONI, f"{ECHO_PORT}", ""),
        (images.PATRONI, f"{ECHO_PORT}, 6443", "it must leave the API server's ports open to every address"),
        (images.PATRONI_WITHOUT_PYTHON, "", "it could not be tested"),
    ],
)
def test_a_fence_holds_only_if_it_blocks_the_outside_and_admits_the_api_server(
    kubectl, kubernetes_cluster, monkeypatch, image, dropped_ports, problem
):
    def enforced_policy(api_servers):
        pods = kubernetes_cluster.api.get(kubectl.path("pods"))["items"]
        sources = ", ".join(pod["status"]["podIP"] for pod in pods)
        on_nodes(
            kubernetes_cluster,
            f"add rule ip fence out ip saddr {{ {sources} }} tcp dport {{ {dropped_ports} }} drop",
        )
        return fence_policy(api_servers)

    if dropped_ports:
        monkeypatch.setattr(fence_probe, "fence_policy", enforced_policy)
    model = Pod.of({"metadata": {"name": "db"}, "spec": {"containers": [{"name": "db"}]}})
    plan = RelayPlan(pods=[model], container="db", image=image, python="python3", deadline_s=300)
    assert asyncio.run(fence_probe.fence_namespace(kubectl, plan)).partition(":")[0] == problem
    left = asyncio.run(kubectl.run("get", "pods,networkpolicies", "--output=name"))
    assert left.split() == [f"networkpolicy.networking.k8s.io/{FENCE}"]

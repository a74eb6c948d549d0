"""A partition by NetworkPolicy in a fenced namespace. A real API server decides which pods each policy selects."""

from __future__ import annotations

from kubernetes.api import CONTEXT

from outlast._internal.places.kubernetes.fence import FENCE, fence_policy, other_policies
from outlast._internal.places.kubernetes.kubectl import Kubectl
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.policy_probe import applied, policy_document


async def test_the_fence_admits_nothing_for_a_partitioned_pod_until_it_is_healed(objects, namespace):
    kubectl = Kubectl(CONTEXT, namespace)

    async def fenced():
        selector = (await kubectl.run("get", "networkpolicy", FENCE, "--no-headers")).split()[1:-1]
        return [pod["metadata"]["name"] for pod in await kubectl.items("pods", " ".join(selector))]

    for name in ("a", "b"):
        objects.pod(name, {"instance": name}, [{"name": "db"}])
    await kubectl.create(fence_policy([("192.0.2.1", 6443)]))
    owner = Pod.of(await kubectl.get("pod", "b"))
    async with applied(kubectl, policy_document({"instance": "a"}, {"instance": ["b"]}), owner):
        assert await fenced() == ["b"]
        (cut,) = await other_policies(kubectl)
        assert "egress" not in cut["spec"]
        assert "namespaceSelector" not in str(cut["spec"])
    assert await fenced() == ["a", "b"]
    assert await other_policies(kubectl) == []

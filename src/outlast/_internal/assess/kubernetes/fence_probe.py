"""Fences a new namespace, and tests the fence with two temporary pods before anything of the user's runs there.

Kubernetes accepts a NetworkPolicy even if its network plugin ignores it, so only a blocked connection proves the fence.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.lab.net.ruleset import ANY_SERVER
from outlast._internal.places.kubernetes.cut_peers import Server, api_endpoints, is_ipv4
from outlast._internal.places.kubernetes.fence import ECHO_PORT, OUTSIDE_LABEL, fence_policy, other_policies
from outlast._internal.places.kubernetes.kubectl import TIMEOUT_S, Kubectl, stop
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.policy_probe import ECHO_SERVER, ENFORCE_S
from outlast._internal.places.kubernetes.relay_manifest import RelayPlan
from outlast._internal.places.kubernetes.relay_pod import RelayPod

_AWAIT_STATE: Final = """
import socket, sys, time
address, port, wanted, patience_s = sys.argv[1:]
def state():
    try:
        socket.create_connection((address, int(port)), 1).close()
    except OSError:
        return "blocked"
    return "open"
end, in_a_row = time.monotonic() + float(patience_s), 0
while in_a_row < 3 and (in_a_row or time.monotonic() < end):
    in_a_row = in_a_row + 1 if state() == wanted else 0
    time.sleep(0.1)
print(wanted if in_a_row else "")
"""


@dataclass(frozen=True, slots=True)
class _TestPod:
    kubectl: Kubectl
    name: str
    python: str

    def running(self, program: str) -> tuple[str, ...]:
        """Return the kubectl arguments that run a Python program in the pod."""
        return "exec", self.name, "--container=relay", "--", self.python, "-I", "-S", "-c", program

    async def finds(self, server: Server, state: str) -> bool:
        """Return whether connections from the pod to a server become "open" or "blocked" in time."""
        arguments = (*map(str, server), state, str(scaled(ENFORCE_S)))
        output = await self.kubectl.run(
            *self.running(_AWAIT_STATE), *arguments, timeout_s=ENFORCE_S + TIMEOUT_S
        )
        return output.strip() == state


async def fence_namespace(kubectl: Kubectl, plan: RelayPlan) -> str:
    """Create the fence. Return "" if it is proved to hold, or else why it is not. Raises OutlastError.

    Args:
        plan: How to start the test pods.
    """
    spec = (await kubectl.raw("get", "/api/v1/namespaces/default/services/kubernetes"))["spec"]
    port = spec["ports"][0]
    service = spec["clusterIP"], port["port"]
    by_port = [(ANY_SERVER, port["port"]), (ANY_SERVER, port["targetPort"])]
    # A network plugin applies policies either before or after it translates a Service's address.
    api_servers = [service, *await api_endpoints(kubectl)] if is_ipv4(service[0]) else by_port
    async with contextlib.AsyncExitStack() as stack:
        try:
            inside, outside, echo = await _start_test_pods(kubectl, plan, stack)
        except UnavailableError as error:
            await _apply(kubectl, by_port)
            return f"it could not be tested: {error.message}"
        await _apply(kubectl, api_servers)
        is_blocked = await inside.finds(echo, "blocked")
        if not await inside.finds(service, "open"):
            # Cilium, for example, does not match the address of a node with an ipBlock.
            api_servers = by_port
            await _apply(kubectl, api_servers)
        if not is_blocked:
            return "the test cluster does not enforce it"
        if not await outside.finds(echo, "open"):
            return "it could not be tested: the test server stopped"
    if any(address == ANY_SERVER for address, _port in api_servers):
        return "it must leave the API server's ports open to every address"
    for policy in await other_policies(kubectl):
        if policy["spec"].get("egress"):
            return f"the test cluster added the policy {policy['metadata']['name']}, which allows more"
    return ""


async def _start_test_pods(
    kubectl: Kubectl, plan: RelayPlan, stack: contextlib.AsyncExitStack
) -> tuple[_TestPod, _TestPod, Server]:
    """Return a pod that the fence will cover, one that it will not, and a reachable server in the second."""

    async def lacks_account() -> str:
        return "" if await kubectl.find("serviceaccount", "default") else "it does not exist"

    # Kubernetes rejects a pod until a controller has given the new namespace its service account.
    await wait_for(lacks_account, TIMEOUT_S, "the namespace's default service account")
    pods = []
    for _ in range(2):
        relay = await RelayPod.start(kubectl, plan)
        stack.push_async_callback(relay.close)
        plan = relay.plan
        pods.append(_TestPod(kubectl, relay.name, plan.python))
    inside, outside = pods
    labelled = await kubectl.patch("pod", outside.name, {"metadata": {"labels": {OUTSIDE_LABEL: "true"}}})
    stack.push_async_callback(stop, await kubectl.start(*outside.running(ECHO_SERVER)))
    echo = Pod.of(labelled).address, ECHO_PORT
    if not await inside.finds(echo, "open"):
        raise UnavailableError("the two test pods cannot connect even without it")
    return inside, outside, echo


async def _apply(kubectl: Kubectl, api_servers: Sequence[Server]) -> None:
    await kubectl.run("apply", "--filename=-", stdin=json.dumps(fence_policy(api_servers)).encode())

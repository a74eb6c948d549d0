"""Tests whether a NetworkPolicy cuts open connections in this cluster, using two temporary pods.

Many network plugins ignore policies, and most of the others apply them only to new connections. In both cases,
a "partition" would leave replication running.
"""

from __future__ import annotations

import asyncio
import contextlib
import secrets
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from outlast._internal.base.errors import HostError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.attached.transport import RemoteAgentClient
from outlast._internal.places.kubernetes import janitor
from outlast._internal.places.kubernetes.fence import ECHO_PORT, FENCE, replacing_fence
from outlast._internal.places.kubernetes.kubectl import TIMEOUT_S, Kubectl, stop
from outlast._internal.places.kubernetes.pod import Pod

PROBE_LABEL: Final = "outlast/policy-probe"
"""The label of the probe's pods. Every policy that Outlast creates blocks pods with this label."""
ENFORCE_S: Final = 8.0
"""How long a network plugin may take to apply a policy."""

ECHO_SERVER: Final = f"""
import signal, socketserver, sys
class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        while data := self.request.recv(1):
            self.request.sendall(data)
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
socketserver.ThreadingTCPServer.daemon_threads = True
socketserver.ThreadingTCPServer(("", {ECHO_PORT}), Echo).serve_forever()
"""
_CLIENT: Final = f"""
import socket, sys, time
for attempts_left in range(50, -1, -1):
    try:
        connection = socket.create_connection((sys.argv[1], {ECHO_PORT}), 2)
        break
    except ConnectionRefusedError:
        if not attempts_left:
            raise
        time.sleep(0.2)
def echoes():
    try:
        connection.sendall(b"x")
        return connection.recv(1) == b"x"
    except OSError:
        return False
print("open" if echoes() else "silent", flush=True)
end = time.monotonic() + float(sys.stdin.readline())
while (is_open := echoes()) and time.monotonic() < end:
    time.sleep(0.2)
print("open" if is_open else "cut", flush=True)
"""


@dataclass(slots=True)
class PolicyState:
    """The state that the NetworkPolicy partitions of one command share.

    Attributes:
        problem: Why policies cannot be used, once that is known.
        witness: A test pod and the agent in it. Every policy blocks this pod as it blocks the other database pods, so
            Outlast verifies a partition by trying to connect from this pod.
        in_force: The exit stack that removes each active policy, by the policy's name.
    """

    problem: str = ""
    witness: tuple[Pod, RemoteAgentClient] | None = None
    in_force: dict[str, contextlib.AsyncExitStack] = field(default_factory=dict)


def policy_document(labels: Mapping[str, str], peers: Mapping[str, Sequence[str]]) -> dict[str, Any]:
    """Return a policy that blocks all outgoing connections of some pods, and incoming ones from their peers.

    Args:
        labels: The labels that select the pods to isolate.
        peers: The label values that identify the peers. Other pods can still connect as clients.
    """
    others = [{"key": key, "operator": "NotIn", "values": list(values)} for key, values in peers.items()]
    clients = {"matchExpressions": [*others, {"key": PROBE_LABEL, "operator": "DoesNotExist"}]}
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": f"outlast-{secrets.token_hex(4)}"},
        "spec": {
            "podSelector": {"matchLabels": dict(labels)},
            "policyTypes": ["Ingress", "Egress"],
            "ingress": [{"from": [{"namespaceSelector": {}, "podSelector": clients}]}],
        },
    }


@contextlib.asynccontextmanager
async def applied(kubectl: Kubectl, policy: Mapping[str, Any], owner: Pod) -> AsyncIterator[None]:
    """Apply a policy for the duration of a with block.

    Args:
        owner: The pod that owns the policy, so that Kubernetes deletes the policy with it. This must be a temporary pod
            that ends or is deleted even if Outlast crashes.
    """
    if await kubectl.items("networkpolicies", "", f"--field-selector=metadata.name={FENCE}"):
        async with replacing_fence(kubectl, policy):
            yield
        return
    name = policy["metadata"]["name"]
    reference = {"apiVersion": "v1", "kind": "Pod", "name": owner.name, "uid": owner.uid}
    delete = kubectl.argv("delete", "networkpolicy", name, "--ignore-not-found")
    undo = janitor.register(f"delete the NetworkPolicy {name}", delete)
    try:
        await kubectl.create({**policy, "metadata": {"name": name, "ownerReferences": [reference]}})
        yield
    finally:
        await kubectl.delete("networkpolicy", name)
        undo.dismiss()


async def cuts_open_connections(kubectl: Kubectl, python: str, inside: Pod, outside: Pod) -> bool:
    """Return whether a policy on ``inside`` cuts its open connections to and from ``outside``.

    Both pods must run ``ECHO_SERVER``. Raises HostError if they cannot connect even without a policy, and
    KubectlError if a request fails.
    """
    async with contextlib.AsyncExitStack() as stack:
        clients = []
        for source, destination in ((inside, outside), (outside, inside)):
            program = python, "-I", "-S", "-c", _CLIENT, destination.address
            clients.append(client := await kubectl.start("exec", "-i", source.name, "--", *program))
            stack.push_async_callback(stop, client)
        if await asyncio.gather(*map(_answer, clients)) != ["open", "open"]:
            raise HostError("the two pods that test NetworkPolicy support cannot connect to each other")
        policy = policy_document({PROBE_LABEL: inside.labels[PROBE_LABEL]}, {})
        await stack.enter_async_context(applied(kubectl, policy, inside))
        for client in clients:
            assert client.stdin is not None
            client.stdin.write(f"{ENFORCE_S}\n".encode())
        return await asyncio.gather(*map(_answer, clients)) == ["cut", "cut"]


async def _answer(client: asyncio.subprocess.Process) -> str:
    assert client.stdout is not None
    with contextlib.suppress(TimeoutError):
        return (
            (await asyncio.wait_for(client.stdout.readline(), ENFORCE_S + scaled(TIMEOUT_S))).decode().strip()
        )
    return ""

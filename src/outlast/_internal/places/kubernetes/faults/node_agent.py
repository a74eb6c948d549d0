"""Runs Outlast's remote agent in a Kubernetes node's own network namespace."""

from __future__ import annotations

import contextlib
import secrets
from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Any, Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.hosts.attached.transport import MachineAccess, RemoteAgentClient
from outlast._internal.places.kubernetes import janitor
from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError, KubectlFailure
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.relay_manifest import RELAY_LABEL, RelayPlan, relay_manifest

_START_TIMEOUT_S: Final = 60
_JOURNAL: Final = "/dev/shm"


@contextlib.asynccontextmanager
async def node_agent(kubectl: Kubectl, relay: RelayPlan, machine: str) -> AsyncIterator[RemoteAgentClient]:
    """Run Outlast's agent in a new pod on the Kubernetes node ``machine``, and yield a connection to the agent.

    The pod is deleted when the ``with`` block ends. Raises UnavailableError or HostError.
    """
    name = f"{RELAY_LABEL}-node-{secrets.token_hex(4)}"
    deletion = ("delete", "pod", name, "--ignore-not-found", "--wait=false")
    undo = janitor.register(f"delete the pod {name}", kubectl.argv(*deletion))
    try:
        await _start(kubectl, _manifest(name, relay, machine))
        access = MachineAccess(kubectl.exec_argv(name, "relay"), relay.python, journal_folders=(_JOURNAL,))
        agent = await RemoteAgentClient.start(machine, access)
        try:
            yield agent
        finally:
            await agent.close()
    finally:
        with contextlib.suppress(KubectlError):  # on failure, the clean-up process (janitor) tries again
            await kubectl.run(*deletion)
            undo.dismiss()


def _manifest(name: str, relay: RelayPlan, machine: str) -> dict[str, Any]:
    """Return the manifest of a pod that is allowed to filter the node's packets.

    It is based on the manifest of Outlast's relay pod, and like that pod it exits once it is no longer used.
    """
    pod = relay_manifest(name, replace(relay, never_on=(), only_on=()))
    spec = pod["spec"]
    del spec["affinity"]
    spec |= {"nodeName": machine, "hostNetwork": True, "tolerations": [{"operator": "Exists"}]}
    spec["securityContext"] |= {"runAsNonRoot": False, "runAsUser": 0}  # NET_ADMIN works only for root
    spec["containers"][0]["securityContext"]["capabilities"]["add"] = ["NET_ADMIN"]
    return pod


async def _start(kubectl: Kubectl, pod: dict[str, Any]) -> None:
    name = pod["metadata"]["name"]
    try:
        await kubectl.create(pod)
    except KubectlError as error:
        if error.failure is KubectlFailure.POD_SECURITY:
            raise UnavailableError(
                "this fault requires a pod in the node's network with NET_ADMIN, but the namespace's Pod Security "
                "level is not privileged"
            ) from error
        raise
    try:
        waiting = ("wait", f"pod/{name}", "--for=condition=Ready", f"--timeout={_START_TIMEOUT_S}s")
        await kubectl.run(*waiting, timeout_s=_START_TIMEOUT_S + 10)
    except KubectlError as error:
        reason = Pod.of(await kubectl.get("pod", name)).waiting_reason or error.detail
        raise UnavailableError(
            f"the pod {name} did not start on {pod['spec']['nodeName']}: {reason}"
        ) from error

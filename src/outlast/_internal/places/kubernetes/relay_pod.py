"""Starts the relay pod, through which Outlast tunnels its connections into a Kubernetes cluster.

The pod is deleted afterwards, even if Outlast is killed.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import secrets
import subprocess
from dataclasses import replace
from typing import Final

from outlast._internal.base.errors import HostError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.attached.start_errors import NoRelayError
from outlast._internal.lab.hosts.attached.transport import MachineAccess
from outlast._internal.lab.hosts.attached.tunnel import Tunnel
from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError, KubectlFailure
from outlast._internal.places.kubernetes.own_pods import own_pods
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.pod_watch import PodWatch
from outlast._internal.places.kubernetes.relay_manifest import (
    OLD_PYTHON_EXIT,
    PUBLIC_IMAGE,
    RELAY_LABEL,
    RelayPlan,
    relay_manifest,
)

LOG: Final = logging.getLogger("outlast.plugins.kubernetes.relay_pod")

START_TIMEOUT_S: Final = 45.0
PULL_PATIENCE_S: Final = 5.0
"""How long to wait for the relay pod on a Kubernetes node that may have to pull the image first.

By default, the relay uses the database's image. After this time, the relay is started again on a node that runs a
database pod, because such a node already has the image.
"""
SCHEDULE_TIMEOUT_S: Final = 10.0
DELETE_TIMEOUT_S: Final = 8.0

_IMAGE_HINT: Final = (
    "specify an image with Python 3.9 or newer that the cluster can pull, with outlast attach --relay-image IMAGE "
    "or kubernetes.relay_image in the cluster file"
)
_NEVER_STARTS: Final = ("ErrImage", "ImagePullBackOff", "InvalidImageName", "CreateContainer", "RunContainer")
_REAPER: Final = """
exec 3<&0
{
    read -r order || { "$@" >/dev/null; sleep 3; }
    tries=24
    until [ "$order" = dismiss ] || "$@" >/dev/null; do
        [ "$((tries -= 1))" -gt 0 ] || exit
        sleep 5
    done
    echo done
} <&3 &
"""
"""A shell script that deletes the relay pod by running its arguments, with retries.

The script first waits for a line of input. The line "dismiss" cancels the deletion, and any other line starts it.
End of input means that Outlast was killed, perhaps while the pod was still being created, so the script then
deletes twice with a pause in between. The script runs as an orphan process, so that it survives if Outlast's
descendants are killed.
"""


class RelayStartError(UnavailableError):
    """Raised if the relay pod does not start.

    Attributes:
        lacks_python: Whether the image has no suitable Python.
        silent_node: The Kubernetes node whose kubelet never started the pod, or "". It is set only if there is
            another node to try.
    """

    def __init__(
        self, message: str, *, hint: str | None = None, lacks_python: bool = False, silent_node: str = ""
    ) -> None:
        super().__init__(message, hint=hint)
        self.lacks_python, self.silent_node = lacks_python, silent_node


class RelayPod:
    """A relay pod and the tunnel through it. ``node`` is the Kubernetes node that it runs on."""

    tunnel: Tunnel
    plan: RelayPlan

    def __init__(self, kubectl: Kubectl) -> None:
        self._kubectl, self._may_exist = kubectl, True
        self.name, self.node = f"{RELAY_LABEL}-{secrets.token_hex(4)}", ""
        delete = (
            "delete",
            "pod",
            self.name,
            "--ignore-not-found",
            "--wait=false",
            "--grace-period=0",
            "--force",
        )
        self._reaper = subprocess.Popen(
            ["sh", "-c", _REAPER, "sh", *kubectl.argv(*delete, "--request-timeout=10s")],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
            bufsize=0,
        )

    @classmethod
    async def start(cls, kubectl: Kubectl, plan: RelayPlan) -> RelayPod:
        """Start a relay, falling back to another size, node or image if necessary. Raises UnavailableError."""
        try:
            return await cls._attempt(kubectl, plan)
        except KubectlError as error:
            is_too_big = error.failure is KubectlFailure.QUOTA or " per Container is " in error.detail
            if plan.is_small or not is_too_big:
                message = f"cannot start the relay pod: {error.message}"
                raise KubectlError(error.failure, message, detail=error.detail, hint=error.hint) from error
            plan = replace(plan, is_small=True)
        except RelayStartError as error:
            if error.lacks_python and not plan.image:
                plan = replace(plan, image=PUBLIC_IMAGE, python="python3", only_on=())
            elif error.silent_node:
                plan = replace(plan, never_on=(*plan.never_on, error.silent_node), only_on=())
            elif _has_fallback_nodes(plan):
                plan = replace(plan, only_on=plan.database_nodes)
            else:
                raise
        return await cls.start(kubectl, plan)

    async def close(self) -> None:
        """Close the tunnel and delete the pod. A deletion that takes too long continues in the background."""
        if hasattr(self, "tunnel"):
            await self.tunnel.close()
        if not await self._reap():
            LOG.warning(
                "warning: the relay pod %s has not been deleted yet; it will stop by itself, and deletion will be "
                "retried for two minutes\nhint: %s",
                *(self.name, " ".join(self._kubectl.argv("delete", "pod", self.name))),
            )

    async def _reap(self) -> bool:
        """Tell the reaper script to delete the pod, if the pod may exist.

        Return whether the script finished in time.
        """
        with self._reaper as reaper, contextlib.suppress(BrokenPipeError, TimeoutError):
            assert reaper.stdin is not None and reaper.stdout is not None
            reaper.stdin.write(b"delete\n" if self._may_exist else b"dismiss\n")
            answered, loop = asyncio.Event(), asyncio.get_running_loop()
            loop.add_reader(reaper.stdout, answered.set)
            try:
                await asyncio.wait_for(answered.wait(), scaled(DELETE_TIMEOUT_S))
            finally:
                loop.remove_reader(reaper.stdout)
            return bool(reaper.stdout.readline())
        return False

    @classmethod
    async def _attempt(cls, kubectl: Kubectl, plan: RelayPlan) -> RelayPod:
        relay = cls(kubectl)
        relay.plan = plan
        LOG.warning(
            "note: starting the temporary relay pod %s/%s (%s)",
            kubectl.namespace,
            relay.name,
            plan.image_name,
            extra={"topic": f"relay {kubectl.namespace} {plan.image_name}"},
        )
        try:
            await relay._create(plan)
            relay.node = (await relay._running(plan)).node
            await relay._enter(plan)
        except BaseException:
            await relay.close()
            raise
        return relay

    async def _create(self, plan: RelayPlan) -> None:
        try:
            await self._kubectl.create(relay_manifest(self.name, plan))
        except KubectlError as error:
            self._may_exist = error.failure in (KubectlFailure.UNREACHABLE, KubectlFailure.OTHER)
            raise

    async def _running(self, plan: RelayPlan) -> Pod:
        watch = PodWatch(self._kubectl, {"fieldSelector": f"metadata.name={self.name}"})
        following, began = asyncio.create_task(watch.follow()), asyncio.get_running_loop().time()
        try:
            while (pod := (await watch.current()).get(self.name)) is not None:
                if pod.phase == "Running":
                    return pod
                if pod.phase != "Pending" or pod.waiting_reason.startswith(_NEVER_STARTS):
                    raise _not_started(pod, plan)
                try:
                    async with asyncio.timeout_at(began + scaled(_patience_s(pod, plan))):
                        await watch.change()
                except TimeoutError:
                    raise _not_started(pod, plan) from None
            raise RelayStartError(f"the relay pod {self.name} was deleted while it was starting")
        finally:
            following.cancel()
            await asyncio.wait([following])

    async def _enter(self, plan: RelayPlan) -> None:
        access = MachineAccess(self._kubectl.exec_argv(self.name, "relay"), plan.python)
        try:
            self.tunnel = await Tunnel.open(f"the relay pod {self.name}", access)
        except HostError as error:
            output, lacks_python = error.message, False
            if isinstance(error, NoRelayError):
                output, lacks_python = error.output, error.lacks_python
            refusal = self._kubectl.error(("exec", self.name), output)
            if refusal.failure is not KubectlFailure.OTHER:
                raise refusal from error
            raise RelayStartError(error.message, hint=_IMAGE_HINT, lacks_python=lacks_python) from error


async def delete_ended_relays(kubectl: Kubectl) -> None:
    """Delete the relay pods that have exited by themselves, for example after a laptop lost its network."""
    # Ignore errors here. If Kubernetes cannot be used, starting the new relay pod fails and reports why.
    with contextlib.suppress(KubectlError):
        for pod in await own_pods(kubectl):
            if pod.phase == "Succeeded":
                await kubectl.delete("pod", pod.name)


def _has_fallback_nodes(plan: RelayPlan) -> bool:
    return not plan.image and not plan.only_on and bool(plan.database_nodes)


def _is_on_silent_node(pod: Pod, plan: RelayPlan) -> bool:
    """Return whether the pod's kubelet has reported nothing, and another database node is available.

    This suggests a dead node, on which the scheduler keeps placing pods for most of a minute.
    """
    is_taken_up = "containerStatuses" in pod.document["status"] or pod.phase != "Pending"
    return bool(pod.node and not is_taken_up and plan.database_nodes - {pod.node})


def _patience_s(pod: Pod, plan: RelayPlan) -> float:
    if not pod.node or _is_on_silent_node(pod, plan):
        return SCHEDULE_TIMEOUT_S
    is_pulling = _has_fallback_nodes(plan) and pod.node not in plan.database_nodes
    return PULL_PATIENCE_S if is_pulling else START_TIMEOUT_S


def _not_started(pod: Pod, plan: RelayPlan) -> RelayStartError:
    if _is_on_silent_node(pod, plan):
        return RelayStartError(f"the node {pod.node} did not start the relay pod", silent_node=pod.node)
    reason = pod.waiting_reason or "Kubernetes reported no reason"
    states = [status["state"] for status in pod.document["status"].get("containerStatuses", ())]
    is_old = any(state.get("terminated", {}).get("exitCode") == OLD_PYTHON_EXIT for state in states)
    if is_old or ("executable file" in reason and "not found" in reason) or "no such file" in reason:
        message = f"the relay image {plan.image_name} does not contain {plan.python} 3.9 or newer"
        return RelayStartError(message, hint=_IMAGE_HINT, lacks_python=True)
    if "Image" in reason.partition(":")[0]:
        return RelayStartError(f"cannot pull the relay image {plan.image_name}: {reason}", hint=_IMAGE_HINT)
    state = "is still Pending" if pod.phase == "Pending" else "exited immediately"
    return RelayStartError(
        f"the relay pod {state}: {reason}",
        hint=f"see kubectl get events --field-selector involvedObject.name={pod.name}",
    )

"""Waits until the operator has started a Cluster and its Poolers, and reports the cause if they do not start."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import UnavailableError
from outlast._internal.deployment.log_text import clean, message_of
from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError
from outlast._internal.places.kubernetes.operator import CLUSTERS, unhealthy_reason
from outlast._internal.places.kubernetes.operators.base import dig
from outlast._internal.places.kubernetes.pod import Pod

_TIMEOUT_S: Final = 600.0
"""How long to wait for the Cluster to start. The timeout is long because the nodes may have to pull images."""
_STUCK_S: Final = 60.0
"""How long a pod may keep failing or stay unscheduled before the start is abandoned.

This gives an autoscaler time to add a node, or a provisioner time to create a volume.
"""
_STEADY_S: Final = 6.0
"""The seconds for which a Cluster must stay healthy before it counts as started.

One healthy status is not enough, because the status is stale until the operator notices a change.
"""
_POLL_S: Final = 3.0
_STUCK: Final = (
    "Unschedulable",
    "Error",
    "ErrImage",
    "ImagePull",
    "InvalidImage",
    "CrashLoop",
    "Create",
    "OOM",
)
_LOG_LINES: Final = 3


async def wait_until_started(
    kubectl: Kubectl, cluster: str, poolers: Sequence[str], progress: Callable[[str], None]
) -> None:
    """Wait until the Cluster and its Poolers have been ready for ``_STEADY_S``. Raises UnavailableError."""
    began_ns = unhealthy_ns = unstuck_ns = now_ns()
    reported = ""
    while True:
        await asyncio.sleep(_POLL_S)
        reason = unhealthy_reason(await kubectl.get(CLUSTERS, cluster)) or await _unready(kubectl, poolers)
        if not reason:
            if seconds_between(unhealthy_ns, now_ns()) >= _STEADY_S:
                return
            continue
        unhealthy_ns = now_ns()
        if reason != reported:
            progress(f"waiting for the copy: {(reported := reason)}")
        if (stuck := await _stuck_pod(kubectl)) is None:
            unstuck_ns = now_ns()
        elif seconds_between(unstuck_ns, now_ns()) > _STUCK_S:
            raise UnavailableError(
                f"the copy does not start: the pod {stuck.name}: {clean(stuck.waiting_reason)}",
                hint=await _last_errors(kubectl, stuck) or None,
            )
        if seconds_between(began_ns, now_ns()) > _TIMEOUT_S:
            raise UnavailableError(f"the copy did not start within {_TIMEOUT_S:g} s: {reason}")


async def _unready(kubectl: Kubectl, poolers: Sequence[str]) -> str:
    for name in poolers:
        deployment = await kubectl.find("deployment", name) or {}
        if dig(deployment, "status.readyReplicas", 0) < dig(deployment, "spec.replicas", 1):
            return f"the pooler {name} is not ready"
    return ""


async def _stuck_pod(kubectl: Kubectl) -> Pod | None:
    pods = map(Pod.of, await kubectl.items("pods"))
    return next((pod for pod in pods if not pod.ready and pod.waiting_reason.startswith(_STUCK)), None)


async def _last_errors(kubectl: Kubectl, pod: Pod) -> str:
    with contextlib.suppress(KubectlError):  # a container that has not started has no log
        lines = map(message_of, (await kubectl.run("logs", pod.name, "--tail=50")).splitlines())
        errors = [clean(line) for line in lines if "error" in line.lower() or "FATAL" in line]
        return "\n".join(errors[-_LOG_LINES:])
    return ""

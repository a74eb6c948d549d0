"""Removes the node cordons and the pods that a dead Outlast process left in Kubernetes. Labels identify them.

Normally the janitor, a helper process that outlives Outlast, removes them. They remain if the janitor died too.
"""

from __future__ import annotations

import asyncio
import contextlib
from typing import Final

from outlast._internal.places.kubernetes.cordon import uncordon_abandoned
from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError, KubectlFailure
from outlast._internal.places.kubernetes.own_pods import own_pods
from outlast._internal.places.kubernetes.pod import Pod

UNUSED_S: Final = 8
"""The seconds for which one of Outlast's pods must be idle to count as abandoned.

A live Outlast process starts to use a new pod within this time.
"""

_PRINT_IF_UNUSED: Final = f"""
import os, time
for _ in range({UNUSED_S}):
    if sum(name.isdigit() for name in os.listdir("/proc")) > 2:
        break
    time.sleep(1)
else:
    print("unused")
"""


async def remove_leftovers(kubectl: Kubectl) -> list[str]:
    """Remove what dead Outlast processes left for this namespace, and return a description of each item.

    The pods of a live process are kept. A NetworkPolicy is deleted with the pod that owns it. Raises
    KubectlError, or HostError if another Outlast process is draining a node.
    """
    cordons, pods = await asyncio.gather(_cordons(kubectl), _pods(kubectl), return_exceptions=True)
    if isinstance(cordons, BaseException):
        raise cordons
    if isinstance(pods, BaseException):
        raise pods
    return cordons + pods


async def _cordons(kubectl: Kubectl) -> list[str]:
    try:
        return [f"the cordon on node {machine}" for machine in await uncordon_abandoned(kubectl)]
    except KubectlError as error:
        if error.failure is KubectlFailure.FORBIDDEN and "cannot list" in error.detail:
            return []  # a user who cannot list nodes cannot have cordoned one
        raise


async def _pods(kubectl: Kubectl) -> list[str]:
    pods = await own_pods(kubectl)
    # If there is just one pod and it is running, it is the relay pod through which this command reaches the
    # cluster.
    if [pod.phase for pod in pods] == ["Running"]:
        return []
    unused = await asyncio.gather(*(_is_unused(kubectl, pod) for pod in pods))
    names = [pod.name for pod, is_unused in zip(pods, unused, strict=True) if is_unused]
    for name in names:
        await kubectl.delete("pod", name, "--grace-period=0", "--force")
    return [f"the pod {name}" for name in names]


async def _is_unused(kubectl: Kubectl, pod: Pod) -> bool:
    if pod.phase != "Running":
        return pod.phase in ("Succeeded", "Failed")
    python = pod.container("relay")["command"][0]
    # The exec fails if the pod has just been deleted, or if its node is down.
    with contextlib.suppress(KubectlError):
        return "unused" in await kubectl.run(
            "exec", pod.name, "--container=relay", "--", python, "-I", "-S", "-c", _PRINT_IF_UNUSED
        )
    return False

"""Lists a cluster's pods with their current addresses, for callers that can reach the pod network directly."""

from __future__ import annotations

import asyncio
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.errors import ClusterError
from outlast._internal.places.kubernetes.discovery.container import choose_container
from outlast._internal.places.kubernetes.discovery.pod_groups import find_group
from outlast._internal.places.kubernetes.discovery.source import KUBERNETES, KubernetesSource, parse_source
from outlast._internal.places.kubernetes.kubectl import TIMEOUT_S

__all__ = ["KUBECTL_TIMEOUT_S", "KUBERNETES", "ServerPod", "server_pods"]

KUBECTL_TIMEOUT_S: Final = TIMEOUT_S


@dataclass(frozen=True, slots=True)
class ServerPod:
    """A pod that runs PostgreSQL. ``via`` is the argv prefix that runs a command in it."""

    name: str
    address: str
    via: tuple[str, ...]


def server_pods(source: str) -> list[ServerPod]:
    """Return the PostgreSQL pods of ``k8s://NAMESPACE/CLUSTER``, by default in kubectl's current context.

    Each pod's ``via`` command names that context explicitly, so it still works if the current context changes.

    Raises ConfigError for a malformed URL or an unknown container, UnavailableError if kubectl fails, and
    ClusterError if pods are missing.
    """
    with ThreadPoolExecutor(1) as thread:  # the caller may have an event loop of its own
        return thread.submit(asyncio.run, _server_pods(parse_source(source, {}))).result()


async def _server_pods(source: KubernetesSource) -> list[ServerPod]:
    kubectl = await source.kubectl()
    group = await find_group(kubectl, source)
    if waiting := [pod.name for pod in group.pods if not pod.address]:
        raise ClusterError(
            f"the pod {waiting[0]} has no address yet", hint="attach the cluster when the pod is running"
        )
    container = choose_container(group, source.options.get("container"))
    return [
        ServerPod(pod.name, pod.address, tuple(kubectl.exec_argv(pod.name, container))) for pod in group.pods
    ]

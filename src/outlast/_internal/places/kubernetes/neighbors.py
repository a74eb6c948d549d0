"""Finds the other databases on a Kubernetes node, which a fault on that node could disturb.

For example, the CloudNativePG and Zalando operators can move every primary off a cordoned node.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Collection

from outlast._internal.places.kubernetes.discovery.pod_groups import group_pods, lasting_pods
from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError, KubectlFailure
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.pod_removal import RemovalRefusedError


async def check_neighbors(
    kubectl: Kubectl,
    machine: str,
    own_uids: Collection[str],
    allowed: Collection[str],
    fault: str = "node_drain",
) -> str:
    """Describe the other databases that a fault on a Kubernetes node would affect.

    Raises UnavailableError unless ``allowed`` has each of them, or "*".
    """
    try:
        found = await _databases(kubectl, machine, own_uids)
    except KubectlError as error:
        if error.failure is not KubectlFailure.FORBIDDEN:
            raise
        found = {"*": "unknown, because Kubernetes does not permit you to list pods in all namespaces"}
    if not found:
        return f"no other database was found on the node {machine}"
    what = "cordon" if fault == "node_drain" else "partition"
    affected = f"other databases that a {what} of the node {machine} may affect: {'; '.join(found.values())}"
    if "*" not in allowed and found.keys() - allowed:
        raise RemovalRefusedError(
            f"{fault} was refused; {affected}",
            hint="an operator may move every primary off that node; to accept that, set "
            f"kubernetes.drain_may_affect to {json.dumps(sorted({*allowed, *found}))} in the cluster file and "
            "attach it again with the same --allow options",
        )
    return f"{affected} (allowed by kubernetes.drain_may_affect)"


async def _databases(kubectl: Kubectl, machine: str, own_uids: Collection[str]) -> dict[str, str]:
    """Return a description of each other database on the node, by NAMESPACE/NAME.

    Standbys count too, because a standby on this node may be promoted or may have to restart.
    """
    by_namespace: dict[str, list[Pod]] = defaultdict(list)
    for pod in await lasting_pods(
        kubectl, "", "--all-namespaces", f"--field-selector=spec.nodeName={machine}"
    ):
        if pod.uid not in own_uids:
            by_namespace[pod.document["metadata"]["namespace"]].append(pod)
    found: dict[str, list[str]] = defaultdict(list)
    for namespace, pods in by_namespace.items():
        for group in group_pods(pods):
            found[f"{namespace}/{group.name}"] += [f"{group.kind.title} pod {pod.name}" for pod in group.pods]
    return {name: f"{name} ({', '.join(found[name])})" for name in sorted(found)}

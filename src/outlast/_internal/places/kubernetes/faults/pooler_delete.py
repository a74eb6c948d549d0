"""pooler_delete: removes a pod of the connection pooler through which the clients connect."""

from __future__ import annotations

import random
from collections.abc import Mapping
from typing import TYPE_CHECKING

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import UnavailableError
from outlast._internal.drill.faults.base import Effect, Injection
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.places.kubernetes.faults.base import KubernetesFault, in_kubernetes
from outlast._internal.places.kubernetes.operators.base import dig, owner_of
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.pod_removal import Victim, delete

if TYPE_CHECKING:
    from outlast._internal.places.kubernetes.cluster import KubernetesCluster


async def pooler_pods(cluster: KubernetesCluster) -> list[Pod]:
    """Return the pooler's pods: the pods behind the clients' Service that belong to a Deployment.

    Raises KubectlError.
    """
    if not cluster.section.service or cluster.attached.clients:
        return []
    selector = dig(await cluster.kubectl.get("service", cluster.section.service), "spec.selector")
    if not selector:
        return []
    query = ",".join(f"{key}={value}" for key, value in selector.items())
    pods = map(Pod.of, await cluster.kubectl.items("pods", query))
    return [pod for pod in pods if owner_of(pod)[0] == "ReplicaSet" and not pod.terminating]


class PoolerDelete(KubernetesFault):
    """Deletes a pooler's pod without a grace period. The fault ignores its target."""

    name = "pooler_delete"
    about = "force-delete one pod of the pooler behind the clients' Service (Kubernetes)"
    lasts = False
    targets_hosts = False

    async def set_up(self, cluster: Cluster, on: str, params: Mapping[str, JSON]) -> None:
        """Raise UnavailableError before the workload starts if the clients' Service has no ready pooler pod."""
        await self.prepare(cluster, (), params, random.Random(0))

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Choose a pod that is ready."""
        ready = [pod for pod in await pooler_pods(in_kubernetes(cluster)) if pod.ready]
        if not ready:
            raise UnavailableError(
                "the clients' Service leads to no pooler that is ready",
                hint="attach the cluster again, and name the pooler's Service with --service",
            )
        pod = rng.choice(ready)
        details: dict[str, JSON] = {"uid": pod.uid, "mechanisms": [f"delete pod {pod.name} at once"]}
        return Injection(self.name, (pod.name,), params, details)

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Delete the pod."""
        (name,) = injection.targets
        victim = Victim(node=name, pod=name, uid=str(injection.details["uid"]), machine="", grace_s=0)
        await delete(in_kubernetes(cluster).kubectl, victim, force=True)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Verify that the pod is gone from the API server. The kubelet then kills its containers within two seconds."""
        (name,) = injection.targets
        is_gone = await in_kubernetes(cluster).kubectl.find("pod", name) is None
        return Effect(is_gone, f"the pod {name} {'is gone' if is_gone else 'still exists'}")

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Do nothing, because the run tests whether Kubernetes replaces the pod."""

"""rolling_update: makes CloudNativePG restart every instance in turn, as it does to apply an update."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import UnavailableError
from outlast._internal.drill.faults.base import Effect, Injection
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.places.kubernetes.faults.base import POLL_S, KubernetesFault, in_kubernetes
from outlast._internal.places.kubernetes.operator import CLUSTERS, unhealthy_reason
from outlast._internal.places.kubernetes.operators.base import dig

if TYPE_CHECKING:
    from outlast._internal.places.kubernetes.cluster import KubernetesCluster

SUPERVISED: Final = "primaryUpdateStrategy is supervised, so an update waits for you to switch over"
_RESTARTED_AT: Final = "kubectl.kubernetes.io/restartedAt"
"""The annotation that ``kubectl cnpg restart`` sets. The operator copies it to each pod that it restarts."""


class RollingUpdate(KubernetesFault):
    """Requests a rolling restart, and waits until the operator has finished it or the run ends."""

    name = "rolling_update"
    about = "have the operator restart every instance in turn, as for an update (CloudNativePG)"
    lasts = False

    async def set_up(self, cluster: Cluster, on: str, params: Mapping[str, JSON]) -> None:
        """Refuse the fault if the update strategy is supervised, because the operator would not finish the restart."""
        attached = in_kubernetes(cluster)
        resource = await attached.kubectl.get(CLUSTERS, attached.section.resource)
        if dig(resource, "spec.primaryUpdateStrategy") == "supervised":
            raise UnavailableError(f"cannot inject the fault {self.name}: {SUPERVISED}")

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Choose the timestamp for the ``restartedAt`` annotation, which makes the operator restart the instances."""
        await self.set_up(cluster, "", params)
        stamp = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"
        steps: JSON = [f"annotate the Cluster {in_kubernetes(cluster).section.resource} with {_RESTARTED_AT}"]
        return Injection(self.name, targets, params, {"stamp": stamp, "mechanisms": steps})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Annotate the resource, and wait until the operator has finished."""
        attached, stamp = in_kubernetes(cluster), injection.details["stamp"]
        kubectl, name = attached.kubectl, attached.section.resource
        await kubectl.patch(CLUSTERS, name, {"metadata": {"annotations": {_RESTARTED_AT: stamp}}})
        healthy_polls = 0
        # Require two healthy polls in a row. The Cluster's status can still show a healthy phase just after the
        # operator has annotated the primary's pod for its restart.
        while healthy_polls < 2:
            await asyncio.sleep(2 * POLL_S)
            is_busy = await _waiting(attached, injection) or unhealthy_reason(
                await kubectl.get(CLUSTERS, name)
            )
            healthy_polls = 0 if is_busy else healthy_polls + 1

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Verify that the operator has restarted every instance."""
        if waiting := await _waiting(in_kubernetes(cluster), injection):
            return Effect(False, f"the operator has not restarted {', '.join(waiting)}")
        return Effect(True, "the operator has restarted every instance")

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Do nothing. The annotation stays, as it does after ``kubectl cnpg restart``."""


async def _waiting(cluster: KubernetesCluster, injection: Injection) -> list[str]:
    """Return the instances that the operator has not restarted yet."""
    restarted = {
        node
        for node, pod in (await cluster.pods()).items()
        if dig(pod.document, "metadata.annotations", {}).get(_RESTARTED_AT) == injection.details["stamp"]
    }
    return [node.name for node in cluster.attached.nodes if node.name not in restarted]

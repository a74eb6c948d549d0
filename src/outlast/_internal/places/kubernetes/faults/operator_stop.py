"""operator_stop: scales CloudNativePG's operator to zero, so that none of the clusters it manages can fail over."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ClusterError, HostError
from outlast._internal.drill.faults.base import Effect, End, Injection
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.places.kubernetes import janitor
from outlast._internal.places.kubernetes.faults.base import POLL_S, KubernetesFault, in_kubernetes
from outlast._internal.places.kubernetes.operator import find_operator, operator_pods
from outlast._internal.results.history.history import Ending

_STOP_TIMEOUT_S: Final = 60.0
_UNDO: Final[dict[str, janitor.Undo]] = {}
"""For each Deployment that this process scaled down, the cleanup command that scales it up if Outlast dies."""


class OperatorStop(KubernetesFault):
    """Stops the operator. The fault ignores its target."""

    name = "operator_stop"
    about = "scale the operator's Deployment to zero, which affects all of its clusters (CloudNativePG)"
    targets_hosts = False

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record the number of replicas, and validate the request with a server-side dry run."""
        operator = await find_operator(in_kubernetes(cluster).kubectl)
        if not operator.replicas:
            raise HostError(f"the operator {operator} is already scaled to zero")
        await operator.kubectl.run(*operator.scaling(0), "--dry-run=server")
        steps: JSON = [f"scale the Deployment {operator} to 0, and back to {operator.replicas} to heal"]
        return Injection(
            self.name, ("operator",), params, {"replicas": operator.replicas, "mechanisms": steps}
        )

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Scale the Deployment down, and wait until its pods have ended."""
        operator = await find_operator(in_kubernetes(cluster).kubectl)
        restoring = operator.kubectl.argv(*operator.scaling(_replicas(injection)))
        _UNDO[str(operator)] = janitor.register(f"start the operator {operator}", restoring)
        await operator.kubectl.run(*operator.scaling(0))

        async def running() -> str:
            await asyncio.sleep(POLL_S)
            effect = await self.effective(cluster, injection)
            return "" if effect.bit else effect.words

        try:
            await wait_for(running, _STOP_TIMEOUT_S, "the operator to stop")
        except ClusterError as error:
            raise HostError(error.message, hint="a GitOps controller may have scaled it up again") from error

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Verify that no pod of the operator runs."""
        if pods := await operator_pods(in_kubernetes(cluster).kubectl):
            return Effect(False, f"the operator's pod {pods[0].name} is running")
        return Effect(True, "the operator has no running pod")

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Detect that something else, such as a GitOps controller, has started the operator again."""
        effect = await self.effective(cluster, injection)
        return None if effect.bit else End(Ending.LEAKED, effect.words)

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Scale the Deployment back, unless something else has done so."""
        operator = await find_operator(in_kubernetes(cluster).kubectl)
        if not operator.replicas:
            await operator.kubectl.run(*operator.scaling(_replicas(injection)))
        if undo := _UNDO.pop(str(operator), None):
            undo.dismiss()


def _replicas(injection: Injection) -> int:
    return int(str(injection.details["replicas"]))

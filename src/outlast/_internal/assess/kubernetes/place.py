"""The code shared by both kinds of Kubernetes assessment: on a temporary copy, and on the user's own cluster."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.assess.attached.place import AttachedPlace
from outlast._internal.assess.kubernetes.failures import BEYOND_NAMESPACE, FailureList
from outlast._internal.assess.place import ExcludedFailure, PlacedRun, PlaceUnusableError
from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.errors import ClusterError, UnavailableError
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.places.kubernetes.cluster import KubernetesCluster, ManagedKubernetesCluster
from outlast._internal.places.kubernetes.faults.node_cut import is_control_plane
from outlast._internal.places.kubernetes.operator import operator_pods, wait_for_operator
from outlast._internal.results.history.assessment import UntestedItem

NODE_CUTS: Final = ("node_partition", "kubelet_partition")
_REROUTING_S: Final = 15.0
"""The seconds allowed after a promotion for a Service to route to the new primary.

A fault with ``heal: after_failover`` is kept for this much longer, so that healing does not shorten the outage.
"""


class KubernetesPlace(AttachedPlace, ABC):
    """The base class for running an assessment's failure scenarios on a cluster that is attached through Kubernetes."""

    def overhead_s(self, spec: ClusterSpec) -> float:
        return 15.0

    @abstractmethod
    def failure_list(self, spec: ClusterSpec) -> FailureList:
        """Return the failures to test on a cluster."""

    @abstractmethod
    def obstacle(self, failure: FailureMode) -> str:
        """Return why a failure cannot run here, or ""."""

    def cluster(self) -> KubernetesCluster:
        cluster = super().cluster()
        assert isinstance(cluster, KubernetesCluster)
        cluster.rerouting_s = _REROUTING_S
        return cluster

    def failures(self, spec: ClusterSpec) -> Sequence[FailureMode | ExcludedFailure]:
        """Return the failure scenarios, with those that cannot run here marked as excluded.

        If any is excluded, the assessment's verdict cannot be ``pass``.
        """
        listed = self.failure_list(spec)
        divergence_obstacle = next(map(self.obstacle, listed.tour(spec)), "")
        failures = [*listed.failures(), *listed.tour(spec, divergence_obstacle)]
        return [
            ExcludedFailure(failure, reason, shortens_list=True)
            if (reason := self.obstacle(failure))
            else failure
            for failure in sorted(failures, key=lambda failure: bool(wide_faults(failure)))
        ]

    def untested(self, spec: ClusterSpec) -> Sequence[UntestedItem]:
        return list(self.failure_list(spec).untested())

    async def run(self, run: PlacedRun) -> RunEnd:
        """Run one failure scenario.

        If the scenario needs a failover, the wait for it is extended by ``detection_s``, even beyond the RTO. Healing
        the fault before the failover would hide any writes that the failover loses.
        """
        if run.failure.needs_failover:
            run = replace(run, model_s=run.model_s + self.failure_list(run.spec).detection_s)
        if run.drill.tour:  # the step also waits for a deleted primary to shut down
            run = replace(run, model_s=run.model_s + run.failure.extra_outage_s)
        return await super().run(run)

    async def primary_for(self, run: PlacedRun) -> str:
        """Wait until the cluster is healthy, and return the primary.

        Some runs cut off the primary's Kubernetes node. A node must not be cut off if it runs the control plane or all
        of the operator's pods. If the primary is on such a node, this method first switches over to another node.
        """
        primary = await self.settled_primary()
        if not any(step.fault in NODE_CUTS for step in run.drill.timeline):
            return primary
        cluster = self.cluster()
        spared, pods = await _spared_machines(cluster), await cluster.pods()
        if pods[primary].node not in spared:
            return primary
        others = [node for node, pod in pods.items() if pod.node not in spared]
        reason = f"{pods[primary].node}, the primary's node, runs {spared[pods[primary].node]}"
        if not others or not isinstance(cluster, ManagedKubernetesCluster):
            raise UnavailableError(f"{reason}, and no standby is on a node that can be cut off")
        self.request.progress(f"switching over to {others[0]}, because {reason}")
        try:
            await cluster.switchover(others[0])
        except ClusterError as error:
            raise UnavailableError(f"{reason}, and a switchover failed: {error.message}") from error
        return await self.settled_primary()

    async def settled_primary(self) -> str:
        """Wait until the operator and the servers are healthy, and return the primary. Raises PlaceUnusableError."""
        cluster = self.cluster()
        if cluster.section.operator == "cloudnative-pg":
            try:
                await wait_for_operator(cluster.kubectl, cluster.section.resource)
            except (ClusterError, UnavailableError) as error:
                raise PlaceUnusableError(error.message, hint=error.hint) from error
        return await self.usable_primary()


def wide_faults(failure: FailureMode) -> list[str]:
    """Return the names of a failure scenario's faults that affect more than the database's Kubernetes namespace."""
    return [step.fault for step in failure.drill.timeline if step.fault and step.fault in BEYOND_NAMESPACE]


async def _spared_machines(cluster: KubernetesCluster) -> dict[str, str]:
    """Return the Kubernetes nodes that must not be cut off, each with the component that it runs.

    These are the control plane's nodes, and the operator's node if all of the operator's pods run on one node.
    Losing the operator is tested separately.
    """
    nodes = await cluster.kubectl.items("nodes")
    spared = {node["metadata"]["name"]: "the control plane" for node in nodes if is_control_plane(node)}
    if cluster.section.operator == "cloudnative-pg":
        machines = {pod.node for pod in await operator_pods(cluster.kubectl)}
        spared |= dict.fromkeys(machines if len(machines) == 1 else (), "the operator")
    return spared

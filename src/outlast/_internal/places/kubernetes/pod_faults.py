"""The faults that remove database pods: deleting a pod, evicting a pod and draining a node.

A fault counts as injected once the pod is gone or refuses new connections. The pod's controller replaces the pod, so
the only thing to heal is the cordon that a drain puts on a node.
"""

from __future__ import annotations

import asyncio
import random
from abc import abstractmethod
from collections.abc import Awaitable, Iterable, Mapping, Sequence
from dataclasses import asdict, replace
from pathlib import PurePosixPath
from typing import TYPE_CHECKING, Any, Final, cast

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ClusterError, HostError
from outlast._internal.drill.faults.base import Effect, End, Fault, Injection, Param, flag, number
from outlast._internal.drill.faults.targets import resolve
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.places.kubernetes import cordon
from outlast._internal.places.kubernetes.faults.base import KubernetesFault, in_kubernetes
from outlast._internal.places.kubernetes.kubectl import KubectlError, KubectlFailure
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.pod_removal import (
    BudgetError,
    RemovalRefusedError,
    Victim,
    delete,
    evict,
    removal_evidence,
)
from outlast._internal.places.kubernetes.variables import stated_variables
from outlast._internal.results.history.history import Ending

if TYPE_CHECKING:
    from outlast._internal.places.kubernetes.cluster import KubernetesCluster

GRACE_MAX_S: Final = 120.0
"""The wait for a pod's server to stop counts at most this much of the pod's grace period."""
KUBELET_S: Final = 15.0
"""How long after the grace period a kubelet may take to kill a pod."""

_WAIT: Final = "how long to keep retrying while a PodDisruptionBudget blocks the eviction"
_PERSISTENT_VOLUMES: Final = frozenset({"persistentVolumeClaim", "hostPath", "nfs"})
_READ_ONLY_VOLUMES: Final = frozenset({"configMap", "secret", "projected", "downwardAPI"})
_SYSTEM_DIRECTORIES: Final = (
    "/dev",
    "/etc",
    "/proc",
    "/run",
    "/sys",
    "/tmp",
    "/usr/share",
    "/var/log",
    "/var/run",
)


class PodFault(KubernetesFault):
    """The base of faults that remove pods from an attached cluster. ``Injection.details["pods"]`` lists those pods."""

    lasts = False
    probe_s = 2.0

    async def set_up(self, cluster: Cluster, on: str, params: Mapping[str, JSON]) -> None:
        """Do a dry run before the workload starts, so that a request that would be rejected fails early."""
        rng = random.Random(0)
        try:
            injection = await self.prepare(cluster, await resolve(on, cluster, rng), params, rng)
            await self._make_room(in_kubernetes(cluster), injection)
        except RemovalRefusedError as error:
            error.is_skippable = True
            raise
        except KubectlError as error:
            if error.failure is KubectlFailure.FORBIDDEN:
                raise
            # An error such as an expired token does not make the fault unavailable, and no suite may skip it.
            raise HostError(error.message, hint=error.hint) from error

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record each pod's UID, and validate the requests with a server-side dry run."""
        pods = await in_kubernetes(cluster).pods()
        if absent := [target for target in targets if target not in pods]:
            raise HostError(f"no pod currently exists for {', '.join(absent)}")
        victims = [Victim.of(node, pods[node]) for node in self._hit(targets, pods)]
        container = in_kubernetes(cluster).section.container
        if len(victims) == len(pods) and not any(_keeps_data(pod, container) for pod in pods.values()):
            raise HostError(
                f"{self.name} would destroy every copy of the data: no pod has a persistent volume that is "
                "known to hold its data directory",
                hint="if there is one, set PGDATA in the env of the PostgreSQL container",
            )
        details: dict[str, JSON] = {
            "pods": [asdict(victim) for victim in victims],
            "mechanisms": list(await self._rehearse(in_kubernetes(cluster), victims, params)),
        }
        return Injection(self.name, tuple(victim.node for victim in victims), params, details)

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Remove the pods, and wait until they are gone or refuse new connections."""
        await self._make_room(in_kubernetes(cluster), injection)
        await self._remove(in_kubernetes(cluster), injection)

        async def running() -> str:
            effect = await PodFault.effective(self, cluster, injection)
            return "" if effect.bit else effect.words

        grace_s = min(GRACE_MAX_S, max(victim.grace_s for victim in _victims(injection)))
        try:
            await wait_for(running, grace_s + KUBELET_S, "the pod to stop")
        except ClusterError as error:
            raise HostError(
                error.message, hint="check that the kubelet on the pod's node is running"
            ) from error

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Verify that each pod's UID is gone, or that the pod is Terminating and refuses new connections."""
        seen = [await removal_evidence(in_kubernetes(cluster), victim) for victim in _victims(injection)]
        return Effect(all(stopped for stopped, _ in seen), "; ".join(evidence for _, evidence in seen))

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Do nothing: whether the pod comes back is what the run tests."""

    def _hit(self, targets: Sequence[str], pods: Mapping[str, Pod]) -> Sequence[str]:
        """Return the database nodes whose pods the fault removes. By default, these are just the targets."""
        return targets

    async def _make_room(self, cluster: KubernetesCluster, injection: Injection) -> None:
        """Move the relay, the pod that forwards Outlast's connections, off any Kubernetes node that will be drained.

        This does nothing by default. ``set_up`` calls it before the workload starts, so that the move does not
        interrupt the clients.
        """

    @abstractmethod
    async def _rehearse(
        self, cluster: KubernetesCluster, victims: Sequence[Victim], params: Mapping[str, JSON]
    ) -> list[str]:
        """Send the fault's requests as dry runs, and return a description of each."""

    @abstractmethod
    async def _remove(self, cluster: KubernetesCluster, injection: Injection) -> None:
        """Send the requests that remove the pods."""


class PodDelete(PodFault):
    """Deletes a pod, as ``kubectl delete pod`` does."""

    name = "pod_delete"
    about = "delete a pod, so that its controller replaces it (Kubernetes)"
    params = (
        Param(
            "force",
            False,
            "",
            "skip the grace period, so the pod may be replaced while its server is still running",
        ),
    )

    async def _rehearse(
        self, cluster: KubernetesCluster, victims: Sequence[Victim], params: Mapping[str, JSON]
    ) -> list[str]:
        force = flag(params, "force")
        await _all(delete(cluster.kubectl, victim, force=force, dry_run=True) for victim in victims)
        return [
            f"delete {victim} with a grace period of {0 if force else victim.grace_s} s" for victim in victims
        ]

    async def _remove(self, cluster: KubernetesCluster, injection: Injection) -> None:
        force = flag(injection.params, "force")
        await _all(delete(cluster.kubectl, victim, force=force) for victim in _victims(injection))


class PodEvict(PodFault):
    """Evicts a pod, as the cluster autoscaler or a descheduler does."""

    name = "pod_evict"
    about = "evict a pod, if its PodDisruptionBudget allows it (Kubernetes)"
    params = (Param("wait", 10, "s", _WAIT),)
    _cordons_first = False
    """Whether the node is cordoned before the eviction.

    Some operators react to a cordon with a switchover. The pod is then no longer the primary, so the primary's
    PodDisruptionBudget stops covering it. The real eviction may therefore succeed even if that budget blocked the
    dry run.
    """

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Reject a negative ``wait``."""
        number(params, "wait")

    async def _rehearse(
        self, cluster: KubernetesCluster, victims: Sequence[Victim], params: Mapping[str, JSON]
    ) -> list[str]:
        steps = []
        for victim in victims:
            try:
                await evict(cluster.kubectl, victim, 0, dry_run=True)
                steps.append(f"evict {victim}")
            except BudgetError as error:
                if error.is_permanent and not self._cordons_first:
                    raise RemovalRefusedError(
                        f"{error.message} in a dry run, and allows none even when all its pods are healthy",
                        hint=error.hint,
                    ) from error
                # Do not refuse the fault, because the budget may allow the eviction by the time the fault is due.
                steps.append(f"evict {victim} (in a dry run, {error.message})")
        return steps

    async def _remove(self, cluster: KubernetesCluster, injection: Injection) -> None:
        wait_s = number(injection.params, "wait")
        await _all(evict(cluster.kubectl, victim, wait_s) for victim in _victims(injection))


class NodeDrain(PodEvict):
    """Drains a node, as ``kubectl drain --pod-selector`` does. The pods of other applications stay on the node."""

    name = "node_drain"
    about = "cordon a pod's node, and evict this cluster's pods from it (Kubernetes)"
    params = (Param("wait", 45, "s", _WAIT),)
    lasts = True
    _cordons_first = True

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Prepare the evictions, and generate a unique mark that identifies each cordon as this injection's."""
        injection = await super().prepare(cluster, targets, params, rng)
        marks: JSON = {machine: cordon.new_mark() for machine in _machines(_victims(injection))}
        return replace(injection, details={**injection.details, "cordons": marks})

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Verify that the nodes are cordoned and that the pods have stopped."""
        if end := await self.ended(cluster, injection):
            return Effect(False, end.evidence)
        effect = await super().effective(cluster, injection)
        return replace(effect, words=f"{', '.join(_cordons(injection))} is cordoned; {effect.words}")

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Report that the fault ended prematurely (``LEAKED``) if something else has uncordoned one of its nodes."""
        for machine in _cordons(injection):
            if not await cordon.is_cordoned(in_kubernetes(cluster).kubectl, machine):
                return End(Ending.LEAKED, f"the node {machine} is not cordoned")
        return None

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Uncordon the nodes that this injection has cordoned."""
        kubectl = in_kubernetes(cluster).kubectl
        await _all(cordon.uncordon(kubectl, machine, mark) for machine, mark in _cordons(injection).items())

    def _hit(self, targets: Sequence[str], pods: Mapping[str, Pod]) -> Sequence[str]:
        machines = {pods[target].node for target in targets}
        return list(dict.fromkeys((*targets, *(node for node, pod in pods.items() if pod.node in machines))))

    async def _rehearse(
        self, cluster: KubernetesCluster, victims: Sequence[Victim], params: Mapping[str, JSON]
    ) -> list[str]:
        # Imported lazily, because listing the faults does not need the discovery code.
        from outlast._internal.places.kubernetes.neighbors import check_neighbors

        steps, own_uids = [], {victim.uid for victim in victims}
        for machine in _machines(victims):
            await cordon.check_allowed(cluster.kubectl, machine)
            if await cordon.is_cordoned(cluster.kubectl, machine):
                steps.append(f"leave the node {machine} cordoned (it was already cordoned)")
            else:
                steps.append(f"cordon the node {machine}, and uncordon it when the fault is healed")
            steps.append(
                await check_neighbors(cluster.kubectl, machine, own_uids, cluster.section.drain_may_affect)
            )
        return steps + await super()._rehearse(cluster, victims, params)

    async def _make_room(self, cluster: KubernetesCluster, injection: Injection) -> None:
        await cluster.move_relay_from(list(_cordons(injection)))

    async def _remove(self, cluster: KubernetesCluster, injection: Injection) -> None:
        await _all(
            cordon.cordon(cluster.kubectl, machine, mark) for machine, mark in _cordons(injection).items()
        )
        await super()._remove(cluster, injection)


def as_registered(kind: Fault, _cluster: KubernetesCluster) -> Fault:
    """Return ``kind`` unchanged. This is the Kubernetes adapter for faults that are already written for Kubernetes."""
    return kind


def _victims(injection: Injection) -> list[Victim]:
    return [Victim(**victim) for victim in cast("Any", injection.details["pods"])]


def _cordons(injection: Injection) -> Mapping[str, str]:
    return cast("Mapping[str, str]", injection.details["cordons"])


def _machines(victims: Iterable[Victim]) -> list[str]:
    return sorted({victim.machine for victim in victims})


def _keeps_data(pod: Pod, container_name: str = "") -> bool:
    """Return whether a pod's data directory is on a kind of volume that is known to outlive the pod.

    If the pod's spec does not state the directory, every volume that could hold it must be of such a kind.
    """
    container = pod.container(container_name)
    volumes = {volume["name"]: volume for volume in pod.document["spec"].get("volumes") or ()}
    writable = {
        PurePosixPath(mount["mountPath"]): volumes[mount["name"]]
        for mount in container.get("volumeMounts") or ()
        if not mount.get("readOnly") and _READ_ONLY_VOLUMES.isdisjoint(volumes[mount["name"]])
    }
    stated = stated_variables(pod, container).text("PATRONI_POSTGRESQL_DATA_DIR", "PGDATA", "PGROOT")
    directory = PurePosixPath(stated)
    if directory.is_absolute():
        # The innermost mount holds the directory.
        candidates = [path for path in (directory, *directory.parents) if path in writable][:1]
    else:
        candidates = [path for path in writable if not any(map(path.is_relative_to, _SYSTEM_DIRECTORIES))]
    return bool(candidates) and all(_PERSISTENT_VOLUMES.intersection(writable[path]) for path in candidates)


async def _all(requests: Iterable[Awaitable[None]]) -> None:
    """Await all requests, and only then raise the first error.

    This ensures that no request is still in flight when the fault is healed.
    """
    for result in await asyncio.gather(*requests, return_exceptions=True):
        if result is not None:
            raise result


FAULTS: Final[tuple[Fault, ...]] = (PodDelete(), PodEvict(), NodeDrain())

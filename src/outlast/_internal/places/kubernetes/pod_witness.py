"""Verifies that an attached cluster's nodes still match its pods, and that connections reach those pods."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from outlast._internal.base.errors import HostError
from outlast._internal.places.attached.identity import ServerIdentity, WrongTargetError
from outlast._internal.places.kubernetes.kubectl import KubectlError
from outlast._internal.places.kubernetes.operators.base import owner_of
from outlast._internal.places.kubernetes.own_pods import is_own_pod
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.pod_watch import PodWatch
from outlast._internal.places.kubernetes.spec import KubernetesSpec


class PodWitness:
    """Verifies that Outlast's database connections reach the intended pods. Implements ``identity.Witness``.

    It fetches a fresh pod list each time, because a Kubernetes watch can fall behind unnoticed.
    """

    def __init__(self, attached: KubernetesSpec, watch: PodWatch) -> None:
        self._attached, self._watch = attached, watch

    async def verify(self, servers: Mapping[str, ServerIdentity]) -> None:
        """Raise WrongTargetError if a server responded at an address that no longer belongs to its pod.

        Raises HostError if the pods cannot be listed.
        """
        try:
            listed, _version = await self._watch.listed()
        except KubectlError as error:
            raise HostError(f"cannot verify the pods: {error.message}", hint=error.hint) from error
        for node in sorted(servers):
            name = self._attached.node(node).host
            pod, dialled = listed.get(name), self._watch.address(name)
            if dialled and (pod is None or pod.address != dialled):
                raise WrongTargetError(
                    f"{node} responded at {dialled}, which is no longer the address of the pod {name}",
                    hint="try again once the pod is running",
                )


def renamed_pods(
    attached: KubernetesSpec, pods: Mapping[str, Pod], bystanders: Collection[str] = ()
) -> WrongTargetError | None:
    """Return an error if the nodes' pods were replaced by pods with other names, otherwise None.

    The cluster's label selector may also match the pods of Jobs (such as backups) and Outlast's own relay pods. Those
    pods do not count as replacements.

    Args:
        bystanders: The names of other pods that do not count, because they existed while all of the nodes' pods were
            still there.
    """
    known = {node.host for node in attached.nodes}
    servers = {name for name, pod in pods.items() if owner_of(pod)[0] != "Job" and not is_own_pod(pod)}
    gone, new = sorted(known - pods.keys()), sorted(servers - known - set(bystanders))
    if not gone or not new:
        return None
    source = f"k8s://{attached.kubernetes.namespace}/{attached.kubernetes.resource or attached.scope or attached.name}"
    error = WrongTargetError(
        f"the pods of {attached.name} have changed (removed: {', '.join(gone)}; new: {', '.join(new)})",
        hint=f"attach the cluster again with outlast attach {source}",
    )
    error.is_skippable = False  # otherwise a suite would skip every later drill, and pass
    return error

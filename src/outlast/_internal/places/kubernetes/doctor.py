"""``outlast doctor --lab`` for Kubernetes: checks access, the pods, the servers, and which actions are possible."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Final

from outlast._internal.base.errors import OutlastError
from outlast._internal.drill.faults.registry import fault
from outlast._internal.lab.clusters.diagnosis import CheckState, Diagnosis
from outlast._internal.places.attached.checks import examine_attached
from outlast._internal.places.attached.guarded import ManagedCluster
from outlast._internal.places.attached.spec import GRANTS
from outlast._internal.places.kubernetes import rbac
from outlast._internal.places.kubernetes.ephemeral import USES, ContainerUse, container_document
from outlast._internal.places.kubernetes.kubectl import KubectlError, KubectlFailure
from outlast._internal.places.kubernetes.pod import Pod

if TYPE_CHECKING:
    from outlast._internal.places.kubernetes.cluster import KubernetesCluster

_ACCESS: Final = "kubernetes"
_NOT_PRIVILEGED: Final = "the namespace's Pod Security level is not privileged"


async def examine_in_kubernetes(cluster: KubernetesCluster) -> list[Diagnosis]:
    """Run the checks and return the diagnoses.

    Nothing is created or changed, except for the relay pod through which Outlast connects to the servers.
    """
    section = cluster.section
    try:
        await cluster.check_access()
        pods = await cluster.pods()
    except OutlastError as error:
        state = CheckState.BAD if rbac.CONNECT in cluster.denials else CheckState.UNSEEN
        return [Diagnosis(_ACCESS, state, error.message, error.hint)]
    found = [
        Diagnosis(_ACCESS, CheckState.OK, f"context {section.context}, namespace {section.namespace}"),
        *_pods(cluster, pods),
    ]
    if denial := cluster.denials.get(rbac.REPORTS):
        said = f"pod logs or Events will be missing: {denial.reason}"
        found.append(Diagnosis(rbac.REPORTS, CheckState.NOTE, said, denial.remedy))
    try:
        found += await examine_attached(cluster)
        # Dry-run each kind of ephemeral container. This needs the relay pod's image, so it must follow
        # ``examine_attached``, which connects through the relay.
        await cluster.ephemeral.survey(*ContainerUse)
    except OutlastError as error:
        found.append(Diagnosis("relay", CheckState.UNSEEN, error.message, error.hint))
        return found + await _actions(cluster, pods, is_surveyed=False)
    return found + await _actions(cluster, pods, is_surveyed=True)


def _pods(cluster: KubernetesCluster, pods: Mapping[str, Pod]) -> list[Diagnosis]:
    kubectl, wrong = f"kubectl -n {cluster.section.namespace}", []
    for node in cluster.attached.nodes:
        pod = pods.get(node.name)
        if pod is None:
            remedy = (
                f"run {kubectl} get pods -l '{cluster.section.selector}'; if the pod was renamed, attach the cluster "
                "again"
            )
            wrong.append(Diagnosis("pods", CheckState.BAD, f"the pod {node.host} does not exist", remedy))
        elif pod.terminating or not pod.ready:
            state = "Terminating" if pod.terminating else "not ready" if pod.phase == "Running" else pod.phase
            said = ": ".join(filter(None, (f"{pod.name} is {state}", pod.waiting_reason)))
            wrong.append(Diagnosis("pods", CheckState.BAD, said, f"{kubectl} describe pod {pod.name}"))
    if wrong:
        return wrong
    machines = sorted({pod.node for pod in pods.values()})
    said = f"{len(pods)} of {len(pods)} pods are ready, on {', '.join(machines)}"
    if len(machines) < len(pods):
        return [
            Diagnosis(
                "pods",
                CheckState.NOTE,
                f"{said}, so some pods share a node",
                "use podAntiAffinity to spread them across nodes",
            )
        ]
    return [Diagnosis("pods", CheckState.OK, said)]


async def _actions(
    cluster: KubernetesCluster, pods: Mapping[str, Pod], *, is_surveyed: bool
) -> list[Diagnosis]:
    """Report whether each fault and each action, such as a switchover, is possible and is allowed by the user.

    Args:
        is_surveyed: Whether a server-side dry run has tested if the pods accept the ephemeral containers that
            inject faults.
    """
    attached, containers = cluster.attached, cluster.denials.get(rbac.CONTAINERS)
    is_restricted = bool(containers and pods) and await _is_restricted(cluster, next(iter(pods.values())))
    denied, found = containers.reason if containers else None, []
    for name in dict.fromkeys((*GRANTS, *attached.offered_faults, *attached.hooks)):
        if name in attached.hooks:
            found.append(_action(cluster, name))
        elif denial := cluster.denials.get(name):
            found.append(_action(cluster, name, denial.reason, denial.remedy))
        elif name == "switchover" and not isinstance(cluster, ManagedCluster):
            found.append(
                _action(cluster, name, "no supported cluster manager or operator was found for this cluster")
            )
        elif name in USES and (reason := cluster.ephemeral.refusals.get(USES[name], denied)):
            reason += f"; {_NOT_PRIVILEGED} either" if is_restricted else ""
            remedy = containers.remedy if containers else None
            if name == "net_partition":
                said = (
                    "possible only with a NetworkPolicy (each drill first verifies that it is enforced); otherwise "
                    f"{reason}"
                )
                found.append(Diagnosis(f"fault {name}", CheckState.NOTE, said, remedy))
            else:
                found.append(_action(cluster, name, reason, remedy))
        elif name in USES and not is_surveyed:
            found.append(
                Diagnosis(f"fault {name}", CheckState.UNSEEN, "cannot be checked without a relay pod")
            )
        else:
            own = None if name in GRANTS else cluster.own_fault(fault(name))
            found.append(_action(cluster, name, own.unavailable_reason(cluster) if own else None))
    return found


def _action(
    cluster: KubernetesCluster, name: str, reason: str | None = None, remedy: str | None = None
) -> Diagnosis:
    """Diagnose one action. An impossible action is a problem only if the user allowed it and so intends to use it."""
    grant, check = (name, name) if name in GRANTS else (f"faults={name}", f"fault {name}")
    is_allowed = cluster.attached.allows(grant)
    if reason and is_allowed:
        return Diagnosis(check, CheckState.BAD, f"allowed, but not possible: {reason}", remedy)
    if reason:
        return Diagnosis(check, CheckState.MISSING, f"not possible: {reason}", remedy)
    if is_allowed:
        return Diagnosis(check, CheckState.OK, "possible and allowed")
    return Diagnosis(check, CheckState.OK, f"possible, but not allowed yet; enable it with --allow {grant}")


async def _is_restricted(cluster: KubernetesCluster, pod: Pod) -> bool:
    """Return whether Pod Security would reject the ephemeral container that injects network faults.

    RBAC may forbid even a dry run of adding an ephemeral container, so this function dry-runs the creation of a pod
    with the same container. Reading the namespace's Pod Security labels would not be enough, because they do not show a
    cluster-wide default.
    """
    database = pod.container(cluster.section.container)
    container = container_document(ContainerUse.NETWORK, database["image"], cluster.attached.python, database)
    probe = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"generateName": "outlast-probe-"},
        "spec": {"containers": [container]},
    }
    try:
        await cluster.kubectl.create(probe, "--dry-run=server")
    except KubectlError as error:
        return error.failure is KubectlFailure.POD_SECURITY
    return False

"""Sorts a namespace's pods into database clusters, and picks the one that the user means."""

from __future__ import annotations

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.base.errors import ClusterError
from outlast._internal.places.kubernetes.discovery.source import KubernetesSource
from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError
from outlast._internal.places.kubernetes.operators.base import ClusterKind, PodGroup, owner_of
from outlast._internal.places.kubernetes.operators.cloudnative import CloudNativePG
from outlast._internal.places.kubernetes.operators.crunchy import Crunchy
from outlast._internal.places.kubernetes.operators.patroni import PlainPatroni, SelectedPods
from outlast._internal.places.kubernetes.operators.percona import Percona
from outlast._internal.places.kubernetes.operators.zalando import Zalando
from outlast._internal.places.kubernetes.own_pods import is_own_pod
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.variables import readable

KINDS: Final[Sequence[ClusterKind]] = (CloudNativePG(), Percona(), Crunchy(), Zalando(), PlainPatroni())
"""The kinds of cluster, in the order in which they are tried on a pod.

The first match wins. Plain Patroni comes last, because it could also match the pods of operators that run Patroni.
"""
LISTED_MAX: Final = 12
_SELECT: Final = "specify one of these clusters, or select its pods with --selector LABEL=VALUE"


async def find_group(kubectl: Kubectl, source: KubernetesSource) -> PodGroup:
    """Return the pods of the cluster that ``source`` names, with its custom resource if it has one.

    Unless exactly one cluster matches, raise a ClusterError that lists the candidates.
    """
    selector = source.options.get("selector", "")
    pods = await lasting_pods(kubectl, selector)
    groups = group_pods(pods)
    matches = [group for group in groups if group.name == source.cluster] or [
        group for group in groups if _also_called(group, source.cluster)
    ]
    if selector and pods and not matches:
        matches = groups or [PodGroup(SelectedPods(), source.cluster, pods)]
    if len(matches) > 1:
        raise ClusterError(
            f"{selector or source.cluster} matches several clusters in {source.namespace}: {_described(matches)}",
            hint=_SELECT,
        )
    if not matches:
        raise await _no_match(kubectl, source, await lasting_pods(kubectl, "") if selector else pods)
    (group,) = matches
    if not group.kind.resource_type:
        return group
    return replace(group, resource=await readable(kubectl, group.kind.resource_type, group.name) or {})


async def lasting_pods(kubectl: Kubectl, selector: str, *options: str) -> list[Pod]:
    """Return the matching pods, except for Job pods, finished pods and Outlast's own pods."""
    pods = sorted(
        map(Pod.of, await kubectl.items("pods", selector, *options)),
        key=lambda pod: (len(pod.name), pod.name),
    )
    return [
        pod
        for pod in pods
        if pod.phase not in ("Succeeded", "Failed") and owner_of(pod)[0] != "Job" and not is_own_pod(pod)
    ]


def group_pods(pods: Sequence[Pod]) -> list[PodGroup]:
    found: dict[tuple[ClusterKind, str, str], list[Pod]] = defaultdict(list)
    by_owner: dict[tuple[str, str], tuple[ClusterKind, str, str]] = {}
    others = []
    for pod in pods:
        key = next(((kind, name) for kind in KINDS if (name := kind.cluster_of(pod))), None)
        if key is None:
            others.append(pod)
        else:  # each Citus group has its own primary
            by_owner[owner_of(pod)] = group = (*key, pod.labels.get("citus-group", ""))
            found[group].append(pod)
    for pod in others:  # a pod that has not started yet may be recognisable only by its StatefulSet
        if owner_of(pod)[0] == "StatefulSet" and owner_of(pod) in by_owner:
            found[by_owner[owner_of(pod)]].append(pod)
    return [
        PodGroup(kind, name, sorted(members, key=pods.index)) for (kind, name, _), members in found.items()
    ]


def _also_called(group: PodGroup, name: str) -> bool:
    """Return whether ``name`` is another name for a cluster that has no Kubernetes operator.

    Two kinds of name count: the name of a pod's owner, such as a StatefulSet, and a label value that every pod has.
    """
    return not group.kind.resource_type and (
        any(owner_of(pod)[1] == name for pod in group.pods)
        or all(name in pod.labels.values() for pod in group.pods)
    )


async def _no_match(kubectl: Kubectl, source: KubernetesSource, pods: Sequence[Pod]) -> ClusterError:
    async def resources(kind: ClusterKind) -> list[PodGroup]:
        with contextlib.suppress(KubectlError):  # the operator is not installed, or access is denied
            return [
                PodGroup(kind, resource["metadata"]["name"], ())
                for resource in await kubectl.items(kind.resource_type)
            ]
        return []

    groups = group_pods(pods)
    running = {(group.kind, group.name) for group in groups}
    for listed in await asyncio.gather(*(resources(kind) for kind in KINDS if kind.resource_type)):
        groups += [group for group in listed if (group.kind, group.name) not in running]
    selector = source.options.get("selector")
    wanted = f"that matches {selector}" if selector else f"in a cluster named {source.cluster}"
    missing = f"the namespace {source.namespace} (context {kubectl.context}) has no PostgreSQL pod {wanted}"
    if groups:
        return ClusterError(f"{missing}; its clusters are {_described(groups)}", hint=_SELECT)
    if pods:
        return ClusterError(
            f"{missing}; its pods are {listed_names([pod.name for pod in pods])}",
            hint="select the database's pods with --selector LABEL=VALUE",
        )
    return ClusterError(f"{missing}, and no other pods", hint="check the namespace and --context")


def _described(groups: Sequence[PodGroup]) -> str:
    return listed_names(
        [
            f"{group.name} ({group.kind.title}: {listed_names([pod.name for pod in group.pods]) or 'no pods'})"
            for group in groups
        ]
    )


def listed_names(names: Sequence[str]) -> str:
    """Join names for a message. A list that is longer than ``LISTED_MAX`` is truncated."""
    more = [f"and {len(names) - LISTED_MAX} more"] if len(names) > LISTED_MAX else []
    return ", ".join([*names[:LISTED_MAX], *more])

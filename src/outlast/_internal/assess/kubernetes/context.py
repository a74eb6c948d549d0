"""Reads what an assessment must know about a Kubernetes cluster before it creates a temporary database there.

Nothing is changed.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from outlast._internal.assess.kubernetes.operator_config import OperatorConfig, read_operator_config
from outlast._internal.assess.kubernetes.volumes import provisioning_classes
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.deployment.formats.manifests import ManifestResource
from outlast._internal.places.kubernetes.faults.node_cut import is_control_plane
from outlast._internal.places.kubernetes.kubectl import Kubectl
from outlast._internal.places.kubernetes.operator import CLUSTERS, find_operator

SCRATCH_LABEL: Final = "outlast-scratch"
"""The label on each namespace that an assessment has created."""


@dataclass(frozen=True, slots=True)
class ContextFacts:
    """A description of the Kubernetes cluster in which an assessment will create its temporary database cluster.

    Attributes:
        provisioned: For each storage class, whether it creates new volumes. "" stands for the default class.
        workers: How many nodes are not part of the control plane.
        leftovers: The temporary namespaces that other assessments have created.
    """

    context: str
    operator: OperatorConfig
    provisioned: Mapping[str, bool]
    workers: int
    leftovers: tuple[str, ...]


async def read_context(context: str, original: ManifestResource) -> ContextFacts:
    """Describe the Kubernetes cluster that a kubectl context points to.

    Raises UnavailableError if the Kubernetes cluster does not respond, or if no operator would start a copy.
    Raises ConfigError if it runs the Cluster ``original``.
    """
    kubectl = Kubectl(context, "")
    leftovers = await kubectl.items("namespaces", SCRATCH_LABEL)
    if await kubectl.find("customresourcedefinition", CLUSTERS) is None:
        raise UnavailableError(
            f"CloudNativePG is not installed in the context {context}",
            hint="install the version that you run in production; Outlast installs nothing cluster-wide",
        )
    await _refuse_if_running(kubectl, original)
    return ContextFacts(
        context,
        await read_operator_config(kubectl),
        await provisioning_classes(kubectl),
        sum(not is_control_plane(node) for node in await kubectl.items("nodes")),
        tuple(namespace["metadata"]["name"] for namespace in leftovers),
    )


async def _refuse_if_running(kubectl: Kubectl, original: ManifestResource) -> None:
    for found in await kubectl.items(CLUSTERS, "", "--all-namespaces"):
        namespace, name = found["metadata"]["namespace"], found["metadata"]["name"]
        if name == original.name and original.namespace in ("", namespace):
            hint = "name the context of a test cluster that does not run it"
            if not original.namespace:
                hint += (
                    "; if that is another Cluster of the same name, set metadata.namespace in your manifest"
                )
            raise ConfigError(
                f"the context {kubectl.context} already runs the Cluster {namespace}/{name}, "
                "and a copy would share its nodes, storage and operator",
                file=original.file,
                line=original.line_of("metadata", "name"),
                hint=hint,
            )


async def operator_version(kubectl: Kubectl) -> str:
    """Return the operator's version, or "" if its Deployment cannot be found or read."""
    with contextlib.suppress(UnavailableError):
        return (await find_operator(kubectl)).version
    return ""

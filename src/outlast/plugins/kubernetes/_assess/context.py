"""Reads what an assessment must know about a Kubernetes cluster before it creates a temporary database there.

Nothing is changed.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from outlast.errors import UnavailableError
from outlast.plugins.kubernetes._faults.node_cut import is_control_plane
from outlast.plugins.kubernetes._operator import CLUSTERS, find_operator
from outlast.plugins.kubernetes.kubectl import Kubectl
from outlast.plugins.kubernetes.operators.base import dig

SCRATCH_LABEL: Final = "outlast-scratch"
"""The label on each namespace that an assessment has created."""
_STATIC: Final = "kubernetes.io/no-provisioner"
_DEFAULT_CLASS: Final = "storageclass.kubernetes.io/is-default-class"


@dataclass(frozen=True, slots=True)
class ContextFacts:
    """A description of the Kubernetes cluster in which an assessment will create its temporary database cluster.

    Attributes:
        version: The version of the CloudNativePG operator, or "" if it is unknown.
        provisioned: For each storage class, whether it creates new volumes. "" stands for the default class.
        workers: How many nodes are not part of the control plane.
        leftovers: The temporary namespaces that other assessments have created.
    """

    context: str
    version: str
    provisioned: Mapping[str, bool]
    workers: int
    leftovers: tuple[str, ...]


async def read_context(context: str) -> ContextFacts:
    """Describe the Kubernetes cluster that a kubectl context points to.

    Raises UnavailableError if the Kubernetes cluster does not respond, or if CloudNativePG is not installed.
    """
    kubectl = Kubectl(context, "")
    leftovers = await kubectl.items("namespaces", SCRATCH_LABEL)
    if await kubectl.find("customresourcedefinition", CLUSTERS) is None:
        raise UnavailableError(
            f"CloudNativePG is not installed in the context {context}",
            hint="install the version that you run in production; Outlast installs nothing cluster-wide",
        )
    provisioned = {}
    for found in await kubectl.items("storageclasses"):
        provisioned[found["metadata"]["name"]] = found["provisioner"] != _STATIC
        if dig(found, "metadata.annotations", {}).get(_DEFAULT_CLASS) == "true":
            provisioned[""] = found["provisioner"] != _STATIC
    return ContextFacts(
        context,
        await operator_version(kubectl),
        provisioned,
        sum(not is_control_plane(node) for node in await kubectl.items("nodes")),
        tuple(namespace["metadata"]["name"] for namespace in leftovers),
    )


async def operator_version(kubectl: Kubectl) -> str:
    """Return the operator's version, or "" if its Deployment cannot be found or read."""
    with contextlib.suppress(UnavailableError):
        return (await find_operator(kubectl)).version
    return ""

"""Distinguishes Outlast's pods from the user's."""

from __future__ import annotations

from typing import Final

from outlast._internal.places.kubernetes.kubectl import Kubectl
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.relay_manifest import RELAY_LABEL

_OWN_NAMES: Final = (f"{RELAY_LABEL}-", "outlast-probe-")
"""The name prefixes of Outlast's pods.

``RELAY_LABEL`` alone does not prove that a pod is Outlast's, because a user may put that label on any pod that a
NetworkPolicy should admit.
"""


def is_own_pod(pod: Pod) -> bool:
    """Return whether Outlast created a pod."""
    return RELAY_LABEL in pod.labels and pod.name.startswith(_OWN_NAMES)


async def own_pods(kubectl: Kubectl) -> list[Pod]:
    """Return Outlast's pods in the namespace. Raises KubectlError."""
    pods = [Pod.of(document) for document in await kubectl.items("pods", f"{RELAY_LABEL}=true")]
    return [pod for pod in pods if pod.name.startswith(_OWN_NAMES)]

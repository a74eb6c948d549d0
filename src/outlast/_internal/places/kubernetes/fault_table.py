"""The implementations of the faults that ``fault_places`` offers in Kubernetes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast._internal.places.fault_places import OFFERS, FaultCondition, FaultPlace, faults_with

ALLOWED_BY_NAME: Final = faults_with(FaultCondition.BY_NAME)
"""The faults that ``faults=all`` does not allow. They disrupt other applications, so each must be allowed by name."""
OF_CLOUDNATIVE: Final = faults_with(FaultCondition.CLOUDNATIVE)
"""The faults that are available only with CloudNativePG."""
_ONLY_HERE: Final = [name for name, offer in OFFERS.items() if offer.places == (FaultPlace.KUBERNETES,)]

FAULTS: Final[Mapping[str, str]] = {
    **dict.fromkeys(_ONLY_HERE, "outlast._internal.places.kubernetes.pod_faults:as_registered"),
    "net_blackhole": "outlast._internal.places.kubernetes.pod_cut:PodCut",
    "net_partition": "outlast._internal.places.kubernetes.policy_cut:pod_partition",
    "process_kill": "outlast._internal.places.kubernetes.pod_signal:PodSignal",
    "process_pause": "outlast._internal.places.kubernetes.pod_signal:PodSignal",
}
"""The ``module:name`` of the factory that builds the Kubernetes version of each fault.

A factory takes the generic fault of that name and the ``KubernetesCluster``. ``GuardedFault`` then wraps the result
in safety checks: the user must have allowed the fault, the cluster must keep its quorum, and the targets must
really be its nodes. The factories are not imported here, because reading a cluster file needs only the names of the
faults.
"""

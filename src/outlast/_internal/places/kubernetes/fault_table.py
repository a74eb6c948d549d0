"""The faults that can be injected into a cluster in Kubernetes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

ALLOWED_BY_NAME: Final = ("kubelet_partition", "node_partition", "operator_stop")
"""The faults that ``faults=all`` does not allow. They disrupt other applications, so each must be allowed by name."""
OF_CLOUDNATIVE: Final = ("operator_stop", "rolling_update")
"""The faults that are available only with CloudNativePG."""
_ONLY_HERE: Final = ("node_drain", "pod_delete", "pod_evict", "pooler_delete", "rolling_update")

FAULTS: Final[Mapping[str, str]] = {
    **dict.fromkeys(
        (*_ONLY_HERE, *ALLOWED_BY_NAME), "outlast._internal.places.kubernetes.pod_faults:as_registered"
    ),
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

"""Lists two kinds of fault: the loss of a host or a service, and brief disruptions.

By default, a cluster must recover from a loss while the fault is still in effect.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

LOSSES: Final = frozenset(
    {
        "cascading",
        "crash_loop",
        "dcs_kill",
        "dcs_pause",
        "disk_full",
        "disk_read_only",
        "host_frozen",
        "host_power_off",
        "kubelet_partition",
        "net_blackhole",
        "net_partition",
        "node_partition",
        "oom_kill",
        "postmaster_oom_kill",
        "power_loss",
        "process_kill",
        "process_pause",
        "wal_full",
    }
)
"""The faults that remove a host or a service for an unknown length of time."""

BRIEF: Final = frozenset(
    {
        "connections_exhausted",
        "cpu_starve",
        "host_shutdown",
        "process_stop",
        "service_stop",
        "stop_all_start_all",
    }
)
"""The faults that are temporary by nature: deliberate stops and overloads.

An assessment judges only how the cluster recovers after such a fault has ended.
"""


def takes_only_its_targets(fault: str, params: Mapping[str, object]) -> bool:
    """Return whether a fault takes away only its targets, and leaves the other members connected and replicating.

    The result is False for any fault that is not in ``LOSSES``.
    """
    cuts_others = params.get("kind") in ("halves", "majority-ring", "replication-only")
    return (
        fault in LOSSES
        and not cuts_others
        and params.get("peers", "all") == "all"
        and not params.get("ports")
    )

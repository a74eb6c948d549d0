"""Classifies faults as losses, which a cluster must survive without help, or as brief disruptions."""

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

They are judged on the recovery after the fault ends.
"""


def takes_only_its_targets(fault: str, params: Mapping[str, object]) -> bool:
    """Return whether a fault is in ``LOSSES`` and leaves the other members connected and replicating."""
    cuts_others = params.get("kind") in ("halves", "majority-ring", "replication-only")
    return (
        fault in LOSSES
        and not cuts_others
        and params.get("peers", "all") == "all"
        and not params.get("ports")
    )

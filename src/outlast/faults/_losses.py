"""Which faults a cluster must overcome by itself, and which are meant to pass."""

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
"""These take a host or a service away, and nobody knows when it will be back."""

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
"""Deliberate stops and overloads. They are judged on the recovery that follows."""


def takes_only_its_targets(fault: str, params: Mapping[str, object]) -> bool:
    """Return whether a fault is a loss that leaves the other members in touch with each other and up to date."""
    cuts_others = params.get("kind") in ("halves", "majority-ring", "replication-only")
    return (
        fault in LOSSES
        and not cuts_others
        and params.get("peers", "all") == "all"
        and not params.get("ports")
    )

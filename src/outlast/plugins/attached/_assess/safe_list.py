"""Decides which failures are safe on the user's own cluster, and which permissions each one needs."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from outlast.config import SYMBOLIC_TARGETS, DrillSpec, TimelineEntry
from outlast.config.drill import _ENTRY_HOST
from outlast.config.target_lists import split_targets
from outlast.faults.process.process_signal import MANAGER
from outlast.plugins._stack.client_path import PROXIES
from outlast.plugins.attached.spec import AttachedHost, AttachedSpec
from outlast.systems.assessment import FailureMode

_SAFE: Final = frozenset(
    {
        *("host_frozen", "host_power_off", "host_shutdown", "net_partition"),
        *("process_kill", "process_pause", "service_stop", "switchover"),
    }
)
"""These touch neither the disks nor the archive. A hook for any other fault does not add it to the list."""


def is_safe(failure: FailureMode, attached: AttachedSpec) -> bool:
    """Return whether a failure may run in place. One that hits a cluster which is still recovering may not."""
    drill, steps = failure.drill, failure.drill.timeline
    if any((step.fault or step.action) not in _SAFE for step in steps):
        return False
    if any("wal_bytes" in load.params for load in drill.workloads()):
        return False
    is_mixed = any(step.action for step in steps) and any(step.fault for step in steps)
    if is_mixed or (failure.is_brief and len(steps) > 1):
        return False
    at_once = [[step] for step in steps] if drill.sequential else [list(steps)]
    return all(_nodes_down(group, attached) <= attached.limits.nodes for group in at_once)


def _nodes_down(steps: list[TimelineEntry], attached: AttachedSpec) -> int:
    targets = {target for step in steps if step.fault for target in split_targets(str(step.on))}
    if "all" in targets:
        return len(attached.nodes)
    return len(targets & {*SYMBOLIC_TARGETS, *(node.name for node in attached.nodes)})


def missing_permissions(drill: DrillSpec, attached: AttachedSpec) -> str:
    """Return which permissions a drill lacks and how to give them, or ""."""
    acts = ["load", *(f"faults={step.fault}" if step.fault else str(step.action) for step in drill.timeline)]
    shared = {
        f"{program} on {host.name} may serve another cluster ({host.shared[program]})": f"shared={host.name}"
        for step in drill.timeline
        for host, program in _shared_programs(step, attached)
        if not attached.allows(f"shared={host.name}")
    }
    missing = dict.fromkeys(act for act in (*acts, *shared.values()) if not attached.allows(act))
    if not missing:
        return ""
    options = " ".join(f"--allow {act}" for act in missing)
    return f"{next(iter(shared), 'it is not allowed')}; add {options} to outlast attach {attached.name}"


def _shared_programs(step: TimelineEntry, attached: AttachedSpec) -> Iterator[tuple[AttachedHost, str]]:
    """Yield each shared program that a step may disrupt, whichever hosts have its targets' roles by then."""
    if step.fault is None:
        return
    process = step.params.get("process", "postgres")
    is_whole_host = step.fault.startswith(("host_", "net_"))
    for target in split_targets(str(step.on)):
        for host in _possible_hosts(target, attached):
            for program in host.shared:
                if is_whole_host or program == (attached.manager if process == MANAGER else process):
                    yield host, program


def _possible_hosts(target: str, attached: AttachedSpec) -> list[AttachedHost]:
    if target == _ENTRY_HOST:
        holders = [host for host in attached.hosts if host.virtual_addresses]
        return holders or [host for host in attached.hosts if host.units.keys() & PROXIES]
    nodes = {node.name for node in attached.nodes}
    names = nodes if target in SYMBOLIC_TARGETS else {target}
    return [host for host in attached.hosts if host.name in names]

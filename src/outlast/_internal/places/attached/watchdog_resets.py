"""Predicts whether a fault makes a watchdog reset a node's machine."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.drill.faults.process.process_signal import MANAGER, SERVER
from outlast._internal.places.attached.cluster import AttachedServers

_SIGNAL_FAULTS: Final = ("process_kill", "process_pause", "host_frozen", "host_power_off")


async def reset_warnings(
    cluster: AttachedServers, fault: str, targets: Sequence[str], params: Mapping[str, JSON]
) -> list[str]:
    """Return a warning for each target whose machine a watchdog will or may reset during the fault.

    The state of the watchdogs is taken from the earlier inspection of the machines, ``cluster.node_hosts``.
    """
    attachment, is_hook = cluster.attached.attachment, fault in cluster.attached.hooks
    if attachment is None or not attachment.feeds_watchdog or fault not in _SIGNAL_FAULTS:
        return []
    manager = attachment.process
    stops_manager = fault.startswith("host_") or params.get("process", SERVER) in (MANAGER, manager)
    stalls_manager = fault == "process_pause" and params.get("process", SERVER) in (SERVER, "postgres")
    if not (stops_manager or stalls_manager) or (fault == "host_power_off" and is_hook):
        return []
    # Pausing PostgreSQL can also trigger the watchdog, because the manager's loop can hang in a query to it.
    cause = f"{manager} is stopped" if stops_manager else f"{manager} waits for the paused server"
    primary, lines = await cluster.primary(), []
    for target in targets:
        host = cluster.node_hosts.hosts.get(target) if cluster.node_hosts else None
        watchdog = host.watchdog if host else None
        if watchdog and watchdog.is_armed:
            # The power-off fault disarms the watchdog, so a reset happens only if the watchdog's driver has the
            # nowayout option. The warning therefore says "may" for that fault.
            verb = "will" if stops_manager and not is_hook and fault != "host_power_off" else "may"
            lines.append(
                f"{target}: the watchdog {watchdog.device} {verb} reset this host if {cause} for longer "
                "than the watchdog's timeout"
            )
        elif watchdog and (watchdog.mode == "off" or watchdog.problem):
            continue
        elif target == primary:  # only the leader arms its watchdog
            lines.append(
                f"{target}: a watchdog may reset this host while {cause}; Outlast could not confirm whether "
                "one is armed"
            )
    return lines

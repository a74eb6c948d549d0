"""The properties of a cluster, other than the manager's timeouts, that decide which failures apply to it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec

CONNECTIONS_MAX: Final = 500
"""The most connection slots that an assessment occupies, because each connection costs a local process."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Circumstances:
    """The properties of a cluster's hosts, WAL archive and load that decide which failures an assessment tests.

    Attributes:
        other_hosts: The hosts without a database node that also lose power in a total power failure.
        lease_s: The time to live of the primary's leader lock in the DCS, such as Patroni's ``ttl``.
        vrrp_hosts: The hosts that share a virtual address through keepalived.
        advert_s: The interval between keepalived's VRRP advertisements, in seconds.
        has_own_disks: Whether the lab can fill one node's disk.
        slots_obstacle: Why the lab cannot occupy the primary's connection slots, or "".
        wal_bytes_per_s: The WAL rate that ``outlast collect`` saw on the primary, or 0.
    """

    other_hosts: tuple[str, ...] = ()
    lease_s: float = 0
    vrrp_hosts: tuple[str, ...] = ()
    advert_s: float = 1
    has_own_disks: bool = False
    slots_obstacle: str = ""
    archives: bool = False
    uses_pgbackrest: bool = False
    wal_bytes_per_s: int = 0


def stated_circumstances(spec: ClusterSpec, parameters: Mapping[str, str]) -> Circumstances:
    """Derive the properties that decide which failures to test from a cluster file and the primary's parameters."""
    nodes = {node.name for node in spec.nodes}
    slots = parameters.get("max_connections", "")
    obstacle = ""
    if slots.isdecimal() and int(slots) > CONNECTIONS_MAX:
        obstacle = f"max_connections is {slots}, and a lab occupies at most {CONNECTIONS_MAX} slots"
    arbiters = [member.name for member in spec.dcs]
    arbiters += [service.name for service in spec.services if service.kind == "monitor"]
    return Circumstances(
        other_hosts=tuple(name for name in arbiters if name not in nodes),
        has_own_disks=bool(spec.disks),
        slots_obstacle=obstacle,
        archives=archives(spec, parameters),
        uses_pgbackrest=bool(spec.backup),
    )


def archives(spec: ClusterSpec, parameters: Mapping[str, str]) -> bool:
    """Return whether the primary runs an archiver."""
    mode = parameters.get("archive_mode", "off").lower()
    return bool(spec.backup) or mode in ("on", "always", "true", "yes", "1")

"""Applies the configured latency, loss and bandwidth between a cluster's zones.

The resulting network rules last as long as the lab.
"""

from __future__ import annotations

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.zones import LinkSpec, link_ends
from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.net.base import Conditions, Link, Rule


def zone_hosts(cluster: Cluster, zone: str) -> tuple[str, ...]:
    """Return the members of a zone that have a host in the lab.

    A service has no host if this machine cannot run the service.
    """
    return tuple(name for name in cluster.spec.zones[zone] if name in cluster.lab.hosts)


def usual_conditions(spec: ClusterSpec, link: Link) -> Conditions:
    """Return the network conditions between two hosts when no fault is active."""
    zones = {zone for zone, names in spec.zones.items() if link.source in names or link.destination in names}
    ends = link_ends(spec.zones)
    return next(
        (_conditions(spec.links[name]) for name in spec.links if set(ends[name]) == zones), Conditions()
    )


async def apply_links(cluster: Cluster) -> None:
    """Apply the cluster's link conditions to its current members. Raises UnavailableError or HostError."""
    if not cluster.spec.zones:
        return
    net, ends = cluster.lab.net, link_ends(cluster.spec.zones)
    rules = []
    for name, link in cluster.spec.links.items():
        conditions = _conditions(link)
        if reason := net.unavailable(conditions):
            raise UnavailableError(
                f"cannot apply links.{name} on this machine: {reason}",
                hint="to run without link conditions, pass --set links={}",
            )
        here, there = (zone_hosts(cluster, zone) for zone in ends[name])
        if here and there:
            rules += [
                Rule(here, there, conditions, permanent=True),
                Rule(there, here, conditions, permanent=True),
            ]
    await net.heal([rule.id for rule in await net.active() if rule.permanent])
    await net.apply((await net.plan(rules)).rules)


def _conditions(link: LinkSpec) -> Conditions:
    return Conditions(
        delay_ms=link.delay_s * 1000,
        jitter_ms=link.jitter_s * 1000,
        loss_percent=link.loss_percent or 0.0,
        rate_kbit=link.rate_kbit or 0,
    )

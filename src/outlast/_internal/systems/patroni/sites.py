"""Splits a lab's members into sites, where a site is one Patroni cluster with its own etcd.

A lab has one site, or two if the ``standby_cluster`` setting makes one of its zones a Patroni standby cluster.
"""

from __future__ import annotations

from dataclasses import dataclass

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec
from outlast._internal.postgres.servers.settings import POSTGRES_PORT


@dataclass(frozen=True, slots=True)
class Site:
    """One Patroni cluster, with its own etcd."""

    scope: str
    nodes: tuple[NodeSpec, ...]
    dcs: tuple[NodeSpec, ...]

    def key(self, name: str) -> str:
        """Return the path of one of Patroni's keys in etcd."""
        return f"/service/{self.scope}/{name}"

    def as_upstream(self) -> dict[str, object]:
        """Return the ``standby_cluster`` setting that makes another Patroni cluster follow this cluster's primary."""
        return {"host": ",".join(node.address for node in self.nodes), "port": POSTGRES_PORT}


def sites(spec: ClusterSpec) -> tuple[Site, ...]:
    """Return the lab's Patroni clusters: first the initially writable one, then any standby cluster."""
    if spec.standby_cluster is None:
        return (Site(spec.name, spec.nodes, spec.dcs),)
    zone = spec.zones.get(spec.standby_cluster, ())
    return tuple(
        Site(
            scope,
            tuple(node for node in spec.nodes if (node.name in zone) is inside),
            tuple(member for member in spec.dcs if (member.name in zone) is inside),
        )
        for scope, inside in ((spec.name, False), (f"{spec.name}-{spec.standby_cluster}", True))
    )


def site_of(spec: ClusterSpec, name: str) -> Site:
    """Return the Patroni cluster (the main one or the standby cluster) that a node or etcd member belongs to."""
    return sites(spec)[name in spec.zones.get(spec.standby_cluster or "", ())]


def illegal_sites(spec: ClusterSpec) -> str:
    """Return why the standby cluster's layout is invalid, or "" if it is valid or there is none."""
    if spec.standby_cluster is None:
        return ""
    if not all(site.nodes and site.dcs for site in sites(spec)):
        return (
            f"standby_cluster: {spec.standby_cluster} must be a zone with at least one node and one etcd member, and "
            "the rest of the cluster also needs one of each; see the site-with-standby-cluster preset"
        )
    if any(len(site.dcs) % 2 == 0 for site in sites(spec)):
        return "standby_cluster: each site needs an odd number of etcd members"
    if spec.primary() in sites(spec)[1].nodes:
        return f"standby_cluster: the primary ({spec.primary().name}) cannot be in the standby cluster's zone"
    if spec.sync != "off" and any(len(site.nodes) < 2 for site in sites(spec)):
        return (
            f"sync={spec.sync} requires two nodes in each site, because replication between sites is always "
            "asynchronous"
        )
    return ""

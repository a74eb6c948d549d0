"""What a cluster's review knows about the other clusters in the same files."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from outlast.config.importers.base import Source
from outlast.plugins._deployment.model.haproxy_cluster import NodeEndpoint


@dataclass(frozen=True, slots=True, kw_only=True)
class NeighbourCluster:
    """Another cluster, as seen from the cluster under review.

    Attributes:
        nodes: The other cluster's servers, with their hosts as written in its files.
        etcd_files: The files of the other cluster's etcd members.
        shares_proxy: Whether the two clusters share an haproxy.cfg and are not variants of one cluster.
        is_standby: Whether either cluster is a standby cluster. One backend may then lead to both.
        is_citus_peer: Whether both are groups of one Citus cluster.
        contested_files: The real paths of the files that may belong only to the other cluster, because that
            cluster is a variant of the one under review.
        shared_stores: The hosts of a DCS in which both have the same scope and namespace, for different
            nodes.
        is_other_environment: Whether the clusters' paths name different environments, so both are meant to
            run.
    """

    name: str
    nodes: Sequence[NodeEndpoint]
    etcd_files: Sequence[Source]
    shares_proxy: bool
    is_standby: bool
    is_citus_peer: bool
    contested_files: Collection[str]
    shared_stores: Collection[str]
    is_other_environment: bool

"""Brings an etcd cluster up: one member a host."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Final

from outlast.config.cluster import ClusterSpec
from outlast.errors import UnavailableError
from outlast.hosts.base import Lab
from outlast.plugins.etcd import member
from outlast.plugins.etcd.cluster import EtcdCluster
from outlast.systems import credentials
from outlast.systems.base import Progress
from outlast.systems.consensus import come_up
from outlast.systems.system import no_tls, no_watchdog, publish


class EtcdSystem:
    """etcd, as a database of its own."""

    name = "etcd"
    cluster_type = EtcdCluster

    def illegal(self, spec: ClusterSpec) -> str | None:
        """Return what of spec no machine can give it, None when it is sound."""
        return no_tls(spec) or no_watchdog(spec) or member.refused_options(spec)

    def available(self, spec: ClusterSpec) -> str | None:
        """Return why this machine can't run spec, None when it can."""
        try:
            member.etcd_of(spec)
        except UnavailableError as error:
            return f"{error.message}; {error.hint}"
        return self.illegal(spec)

    def attach(self, lab: Lab, spec: ClusterSpec) -> EtcdCluster:
        """Return the cluster that runs in a lab that was deployed before."""
        return EtcdCluster(lab, spec, credentials.load(lab.folder))

    def ports(self, spec: ClusterSpec) -> Mapping[str, int]:
        """Return what is published, by name: the port on the member's own host."""
        return {node.name: member.CLIENT_PORT for node in spec.nodes}

    async def deploy(self, lab: Lab, spec: ClusterSpec, progress: Progress) -> EtcdCluster:
        """Put the cluster on a fresh lab and return once a majority confirms its leader."""
        cluster = EtcdCluster(lab, spec, credentials.generate(lab.folder, ()))
        progress("starting the members")
        for node in spec.nodes:
            await lab.add_host(node.name, node.address)
            await publish(lab, spec, self.ports(spec), node)
        await asyncio.gather(*(cluster.start_server(node) for node in spec.nodes))
        await come_up(cluster, cluster.takes_writes, "the members to elect a leader")
        return cluster

    async def complete(self, cluster: EtcdCluster, progress: Progress) -> None:
        """Wait until every member follows."""
        await come_up(cluster, cluster.missing, "every member to follow")


SYSTEM: Final = EtcdSystem()

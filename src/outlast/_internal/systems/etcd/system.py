"""Deploys an etcd cluster, with one member on each host."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.interfaces.members import MemberSystem
from outlast._internal.lab.interfaces.on_demand import on_demand
from outlast._internal.systems.etcd import member
from outlast._internal.systems.etcd.cluster import EtcdCluster
from outlast._internal.systems.etcd.weaknesses import WEAKNESSES


class EtcdSystem(MemberSystem[EtcdCluster]):
    """A standalone etcd cluster."""

    name = "etcd"
    cluster_type = EtcdCluster
    workload = "log"
    weaknesses = WEAKNESSES
    rendered_settings = on_demand(".defaults:rendered")
    config_files = on_demand(".export:config_files")
    config_coverage = on_demand(".export:config_coverage")
    monitoring = on_demand(".monitoring:MONITORING")
    machine_checks = on_demand(".doctor:MACHINE_CHECKS")

    def illegal(self, spec: ClusterSpec) -> str | None:
        """Return why ``spec`` is invalid, or None. This may run etcd to check the user's options."""
        return super().illegal(spec) or member.refused_options(spec)

    def unavailable_reason(self, spec: ClusterSpec) -> str | None:
        """Return why this machine cannot run ``spec``, or None if it can."""
        try:
            member.etcd_of(spec)
        except UnavailableError as error:
            return f"{error.message}; {error.hint}"
        return self.illegal(spec)

    async def reported_versions(self, cluster: EtcdCluster) -> Mapping[str, str]:
        """Return the version of etcd."""
        return await member.etcd_version(cluster.spec)


SYSTEM: Final = EtcdSystem()

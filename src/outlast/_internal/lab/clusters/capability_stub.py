"""A stub of a cluster that has not been started, used to find out which capabilities the cluster will have.

The stub is the system's real cluster class, attached to a lab that knows only its hosts' names and addresses.
Everything that follows from the spec, such as the supported operations, the ways for clients to connect and the
process names, is therefore decided by the same code as in a running lab.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import cast

from outlast._internal.base.config import ClusterSpec
from outlast._internal.lab.clusters.service_registry import absence_reason
from outlast._internal.lab.hosts import runtimes
from outlast._internal.lab.hosts.base import Ability, Lab, PublishedPort
from outlast._internal.lab.interfaces import credentials
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.lab.net.base import Conditions, KernelPart, unsupported_reason


@dataclass(frozen=True, slots=True)
class PlannedHost:
    """A host that a lab will have."""

    name: str
    address: str
    folder: Path


class PlannedNet:
    """The network of a lab that does not exist yet."""

    def __init__(self, runtime: str = runtimes.NETNS) -> None:
        self._runtime = runtime

    def unavailable(self, conditions: Conditions) -> str | None:
        """Return why the lab will be unable to apply the conditions, or None."""
        return unsupported_reason(conditions, self._missing())

    def unavailable_reset(self) -> str | None:
        """Return why the lab will be unable to reset connections, or None."""
        return self._missing().get(KernelPart.RESET)

    def _missing(self) -> Mapping[str, str | None]:
        if self._runtime != runtimes.NETNS or sys.platform != "linux":
            return {}  # the hosts may have another kernel, which only the running lab can test
        from outlast._internal.lab.hosts.netns.kernel_trial import missing_parts

        return missing_parts()


class PlannedLab:
    """The part of a ``Lab`` that can be derived from the spec. ``hosts`` is keyed by name."""

    def __init__(self, folder: Path, spec: ClusterSpec, hosts: Mapping[str, PlannedHost]) -> None:
        self.name, self.runtime, self.folder, self.hosts = spec.name, spec.runtime, folder, hosts
        self.published: Mapping[str, PublishedPort] = {}
        self.net = PlannedNet(spec.runtime)

    def lacks(self, ability: Ability) -> str | None:
        """Return why the lab's hosts will lack an ability on this machine, or None if they will have it."""
        return runtimes.runtime(self.runtime).lacks(ability)


def unstarted(spec: ClusterSpec, client_host: str) -> Cluster:
    """Return a stub of the cluster, including a client host, without starting anything.

    Do not call the stub's async methods, because its hosts do not exist.
    """
    left_out = {service.name for service in spec.services if absence_reason(spec, service)}
    with TemporaryDirectory(prefix="outlast-unstarted-") as name:
        folder = Path(name)
        credentials.generate(folder, ())  # ``attach`` below reads the credentials file.
        hosts = {
            member.name: PlannedHost(member.name, member.address, folder / member.name)
            for member in spec.members()
            if member.name not in left_out
        }
        hosts[client_host] = PlannedHost(client_host, "", folder / client_host)
        cluster: Cluster = system(spec.system).attach(cast(Lab, PlannedLab(folder, spec, hosts)), spec)
    return cluster

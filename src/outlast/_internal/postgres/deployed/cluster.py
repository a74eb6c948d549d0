"""Translates the user's deployment files into the settings of an Outlast cluster file, for any cluster manager."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from itertools import count
from typing import Any

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.deployment.formats.settings import FileSettings
from outlast._internal.deployment.formats.standby_names import standby_names
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.servers import ServerFiles, parameter_values
from outlast._internal.deployment.stack.facts import stated_standby_names
from outlast._internal.postgres.deployed.editor import DeployedEditor
from outlast._internal.postgres.deployed.proxies import (
    DeployedHaproxyEditor,
    DeployedPgbouncerEditor,
    haproxy_section,
    pgbouncer_section,
)
from outlast._internal.postgres.deployed.servers import (
    REPLAY_DELAY,
    DeployedServerEditor,
    longest_replay_delay,
)
from outlast._internal.postgres.editing.postgresql_conf import STANDBY_NAMES


class DeployedCluster:
    """The cluster that the user's deployment files describe, expressed as ``ClusterSpec`` objects.

    An assessment reads these specs to choose the failures to test and the fixes to suggest. No lab runs the specs, so
    they hold only the settings that this choice needs. Each value is the deployment's effective setting, clamped to
    the range that a cluster file accepts. A cluster manager's subclass adds the manager's settings.

    Args:
        system: The name of the cluster manager.
        hosts: The hosts that run PostgreSQL. The first node among them starts as the primary.
    """

    def __init__(self, system: str, deployment: Deployment, hosts: Sequence[str]) -> None:
        self.system = system
        self.deployment = deployment
        self.hosts = [host for host in hosts if self.is_node(host)] or list(hosts)

    def specs(self) -> list[ClusterSpec]:
        """Return one spec per node, starting with the primary.

        Each spec describes the whole cluster as if every node had the settings of that one node.
        """
        return [ClusterSpec(**self._shared_keys, **self._keys_on(host)) for host in self.hosts]

    @cached_property
    def effective_spec(self) -> ClusterSpec:
        """The settings of the first primary, with the synchronous mode that its clients get.

        In ``specs``, ``sync`` is the setting that a fix changes. The two differ if ``synchronous_standby_names`` is set
        behind the manager's back, or only on another node.
        """
        return ClusterSpec(**self.effective_keys())

    def editors(self) -> list[DeployedEditor]:
        """Return the editors of the user's files, in the order in which to try them."""
        return [
            *self.database_editors(),
            DeployedHaproxyEditor(self.deployment.haproxy),
            DeployedPgbouncerEditor(self.deployment.pgbouncer),
        ]

    # Methods that a manager overrides

    def effective_keys(self) -> dict[str, Any]:
        """Return the keys of ``effective_spec``."""
        keys = self._shared_keys | self._keys_on(self.hosts[0])
        if keys["sync"] == "off":
            keys |= self._sync_keys_for(stated_standby_names(self.deployment))
        return keys

    def simulated_spec(self) -> ClusterSpec:
        """Return ``effective_spec``, with the further settings that the manager's simulator needs."""
        return self.effective_spec

    def is_node(self, host: str) -> bool:
        """Return whether a host's PostgreSQL is a primary or a standby of the cluster."""
        return True

    def node_keys(self, host: str) -> dict[str, Any]:
        """Return a node's role, priority and tags."""
        return {}

    def manager_keys(self, host: str) -> dict[str, Any]:
        """Return the cluster file keys that are derived from the cluster manager's configuration on a host."""
        return {}

    def fence_delay_s(self) -> float:
        """Return how long a primary may take to fence itself once a standby has disconnected, or 0 if none does."""
        return 0

    def manager_services(self) -> list[str]:
        """Return the kind of each service that belongs to the manager."""
        return []

    def parameters_on(self, host: str) -> FileSettings:
        """Return the parameters of a node's PostgreSQL."""
        return self.deployment.plain_servers.get(host, ServerFiles()).parameters

    def sync_keys(self, host: str) -> dict[str, Any]:
        """Return the cluster file's synchronous replication keys that apply while ``host`` is the primary."""
        return self._sync_keys_for(self.parameters_on(host)[STANDBY_NAMES].text)

    def database_editors(self) -> list[DeployedEditor]:
        """Return the editors of the manager's and the servers' files."""
        return [DeployedServerEditor([self.parameters_on(host) for host in self.hosts])]

    # The keys of a cluster file

    @cached_property
    def _shared_keys(self) -> dict[str, Any]:
        nodes = [{"name": host, **self.node_keys(host)} for host in self.hosts]
        nodes[0]["role"] = "primary"
        haproxy = haproxy_section(self.deployment.haproxy)
        pgbouncer = pgbouncer_section(self.deployment.pgbouncer)
        # In a cluster file, PgBouncer is always in front of an HAProxy.
        proxies = ["haproxy", "pgbouncer"] if pgbouncer else ["haproxy"] if haproxy else []
        kinds = [*self.manager_services(), *proxies]
        names = self.unused_names("service", len(kinds))
        return {
            "system": self.system,
            "nodes": nodes,
            "services": [{"name": name, "kind": kind} for name, kind in zip(names, kinds, strict=True)],
            "client_route": proxies[-1] if proxies else None,
            "haproxy": haproxy,
            "pgbouncer": pgbouncer,
        }

    def _sync_keys_for(self, listed: str) -> dict[str, Any]:
        names = standby_names(listed)
        if not names.count:
            return {"sync": "off"}
        most = max(len(self.hosts) - 1, 1)
        return {"sync": "quorum" if names.quorum else "strict", "sync_standbys": min(names.count, most)}

    def _keys_on(self, host: str) -> dict[str, Any]:
        parameters = parameter_values(self.parameters_on(host))
        # The replay delay has no effect on a primary, so use the standbys' value.
        if host == self.hosts[0] and (standbys := self.hosts[1:]):
            parameters[REPLAY_DELAY] = longest_replay_delay(map(self.parameters_on, standbys))
        return {
            "postgresql": {"parameters": parameters},
            "checksums": False,
            **self.sync_keys(host),
            **self.manager_keys(host),
        }

    def unused_names(self, prefix: str, wanted: int) -> list[str]:
        """Return unused host names, as many as ``wanted``. In a cluster file, each service needs a host of its own."""
        taken = {host.name for host in self.deployment.stack.hosts}
        names = (name for number in count(1) if (name := f"{prefix}-{number}") not in taken)
        return [next(names) for _ in range(wanted)]

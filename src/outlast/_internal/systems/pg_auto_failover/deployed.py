"""Translates the user's pg_auto_failover deployment into cluster file settings, and edits its files."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property, partial
from typing import Any

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.formation import with_formation_value
from outlast._internal.deployment.formats.pg_autoctl import with_autoctl_option
from outlast._internal.deployment.formats.settings import Edit
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.pg_auto_failover import AutoctlNode
from outlast._internal.postgres.deployed.cluster import DeployedCluster
from outlast._internal.postgres.deployed.editor import DeployedEditor
from outlast._internal.postgres.deployed.servers import DeployedServerEditor
from outlast._internal.postgres.editing.editor import SettingsChange
from outlast._internal.systems.pg_auto_failover.editing import AutoctlEditor
from outlast._internal.systems.pg_auto_failover.settings import FAST_URI, has_keepalives


class DeployedAutoFailover(DeployedCluster):
    """The user's pg_auto_failover deployment, expressed as the settings of a cluster file."""

    @cached_property
    def _keepers(self) -> dict[str, AutoctlNode]:
        return {node.settings.host: node for node in self.deployment.keepers}

    def is_node(self, host: str) -> bool:
        """Return whether a host has a data node of the formation."""
        return host in self._keepers

    def node_keys(self, host: str) -> dict[str, Any]:
        """Return a node's priority. One that is never promoted or waited for is read-only, unless a fix needs it."""
        formation, name = self.deployment.formation, self._keepers[host].name
        can_fail_over = any(formation.priority(self._keepers[standby].name) for standby in self.hosts[1:])
        if can_fail_over and not formation.priority(name) and not formation.is_in_quorum(name):
            return {"role": "read-only"}
        return {"priority": formation.priority(name)}

    def manager_services(self) -> list[str]:
        return ["monitor"]

    def manager_keys(self, host: str) -> dict[str, Any]:
        """Return the timeouts of the monitor and of a node. The user's hosts lack the ready-made lab's workaround."""
        monitor = self.deployment.monitor
        timeouts = (monitor.timeouts if monitor else {}) | self._keepers[host].timeouts
        if has_keepalives(self._keepers[host].monitor_login):
            timeouts["monitor_keepalives"] = 1
        return {"pg_auto_failover": {**timeouts, "mend_fast_forward": 0}}

    def sync_keys(self, host: str) -> dict[str, Any]:
        """Return the formation's mode. ``quorum`` and ``strict`` are the same here, and remedies ask for ``strict``."""
        formation = self.deployment.formation
        sync = formation.sync_under(self._keepers[host].name)
        if sync != "quorum":
            return {"sync": sync}
        return {"sync": "strict", "sync_standbys": formation.number_sync_standbys}

    def database_editors(self) -> list[DeployedEditor]:
        """Return the editor of pg_auto_failover's settings, followed by that of the data nodes' parameters."""
        servers = [node.own_parameters for node in self._keepers.values()]
        return [_AutoctlFilesEditor(self.deployment), DeployedServerEditor(servers)]


class _AutoctlFilesEditor(DeployedEditor, AutoctlEditor):
    """Changes the monitor's parameters, each pg_autoctl.cfg, and the file with the formation's settings."""

    def __init__(self, deployment: Deployment) -> None:
        names = {node.settings.host: node.name for node in deployment.keepers}
        super().__init__(deployment.formation.name, names)
        self._deployment = deployment
        self.files = [node.settings.root.file for node in deployment.keepers]

    def file_edits(self, change: SettingsChange) -> Iterator[tuple[str, Edit]]:
        for key, value in change.named("pg_auto_failover").items():
            for node in self._deployment.autoctl_nodes:
                if key in node.timeouts:
                    yield node.timeout_edit(key, value)
                elif (
                    key == "monitor_keepalives"
                    and value
                    and not node.is_monitor
                    and not has_keepalives(node.monitor_login)
                ):
                    at = node["pg_autoctl.monitor"]
                    yield at.file, partial(with_autoctl_option, key=at.key, value=_with_keepalives(at.text))
        for setting, owner, value in self._formation_values(change):
            at = self._deployment.formation.at(setting, owner)
            yield at.file, partial(with_formation_value, at=at, value=value)

    def follow_up(self, sources: Sequence[Source], change: SettingsChange) -> Sequence[str]:
        """Return the commands that make the same change in the running cluster."""
        return self.steps(change)


def _with_keepalives(uri: str) -> str:
    """Append the options to a connection string in either form. libpq uses an option's last value."""
    if "://" not in uri:
        return uri + FAST_URI.replace("&", " ")
    return uri + (FAST_URI if "?" in uri else FAST_URI.replace("&", "?", 1))

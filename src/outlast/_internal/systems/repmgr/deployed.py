"""Translates the user's repmgr deployment into cluster file settings, and edits its repmgr.conf files."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import Any, Final

from outlast._internal.deployment.formats.settings import Edit
from outlast._internal.deployment.model.repmgr import RepmgrNode
from outlast._internal.postgres.deployed.cluster import DeployedCluster
from outlast._internal.postgres.deployed.editor import DeployedEditor
from outlast._internal.postgres.editing.editor import SettingsChange
from outlast._internal.systems.repmgr.conf_values import common_settings
from outlast._internal.systems.repmgr.editing import RepmgrEditor
from outlast._internal.systems.repmgr.settings import CONNECTION_MAXIMA, time_to_fence_s

_TIMING: Final = ("monitor_interval_secs", "reconnect_attempts", "reconnect_interval")
_FENCE_TIMING: Final = ("child_nodes_check_interval", "child_nodes_disconnect_timeout")
_PRIORITY_MAX: Final = 100


class DeployedRepmgr(DeployedCluster):
    """The user's repmgr deployment, expressed as the settings of a cluster file.

    For ``monitor_interval_secs``, ``reconnect_attempts`` and ``reconnect_interval``, the highest value among the
    nodes is used, because any node may be the one that notices a failure.
    """

    @cached_property
    def _nodes(self) -> dict[str, RepmgrNode]:
        return {service.host.name: RepmgrNode.of(service) for service in self.deployment.running("repmgrd")}

    def is_node(self, host: str) -> bool:
        """Return whether a host is a data node, as opposed to a repmgr witness server, which holds no data."""
        return host not in self._nodes or not self._nodes[host].is_witness

    def node_keys(self, host: str) -> dict[str, Any]:
        """Return a node's ``priority`` setting. A node without repmgrd gets 0, because it is never promoted."""
        priority = self._nodes[host].number("priority") if host in self._nodes else 0
        return {"priority": max(0, min(priority, _PRIORITY_MAX))}

    def fence_delay_s(self) -> float:
        fenced = (
            node for node in self.deployment.repmgr_nodes if node.value("child_nodes_disconnect_command")
        )
        return max((time_to_fence_s(node.number) for node in fenced), default=0)

    def manager_services(self) -> list[str]:
        """Return ``["witness"]`` if the deployment has a witness, and otherwise an empty list."""
        return ["witness"] if any(node.is_witness for node in self._nodes.values()) else []

    def manager_keys(self, host: str) -> dict[str, Any]:
        """Return the ``repmgr`` section: repmgrd's timing, its failover options, and the timeouts in ``conninfo``."""
        nodes = list(self._nodes.values())
        node = self._nodes.get(host, nodes[0])
        options = {name: value for name, value in node.connection.items() if name in CONNECTION_MAXIMA}
        return {
            "repmgr": {
                **{key: max(1, *(other.number(key) for other in nodes)) for key in _TIMING},
                **{key: node.number(key) for key in _FENCE_TIMING},
                "failover": "automatic" if node.is_automatic else "manual",
                "connection_check_type": node.value("connection_check_type").lower(),
                "primary_visibility_consensus": node.is_on("primary_visibility_consensus"),
                "conninfo": " ".join(
                    f"{name}={value}" for name, value in options.items() if value.isdecimal()
                ),
            }
        }

    def database_editors(self) -> list[DeployedEditor]:
        """Return the editor of repmgr.conf, followed by the standard editors."""
        return [_RepmgrConfEditor(self.deployment.repmgr_nodes), *super().database_editors()]


class _RepmgrConfEditor(DeployedEditor, RepmgrEditor):
    """Changes repmgr.conf, or a file that it includes."""

    def __init__(self, nodes: Sequence[RepmgrNode]) -> None:
        self._nodes = nodes
        self.files = [node.settings.root.file for node in nodes]

    def file_edits(self, change: SettingsChange) -> Iterator[tuple[str, Edit]]:
        """Yield the edits that apply the changed settings to the repmgr.conf of every node, including the witness."""
        for node in self._nodes:
            for name, value in common_settings(change).items():
                yield node[name].file, node[name].set_to(value)

"""The commands that change a running pg_auto_failover cluster, on its monitor and on its nodes.

Source: pg_auto_failover's documentation, "pg_autoctl set" and "Configuring pg_auto_failover".
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence

from outlast._internal.deployment.backup_directory import keeper_check
from outlast._internal.deployment.formats.formation import PRIORITY, QUORUM, SYNC_STANDBYS, set_arguments
from outlast._internal.deployment.pg_autoctl_values import KEEPER_DEFAULTS, MONITOR_DEFAULTS
from outlast._internal.postgres.editing.editor import ConfigEditor, SettingsChange, untested
from outlast._internal.systems.pg_auto_failover import settings


class AutoctlEditor(ConfigEditor):
    """Produces the commands that apply a change of settings to pg_auto_failover. It does not edit any files.

    Args:
        names: The nodes' names on the monitor, by their names in the cluster file, if they differ.
    """

    def __init__(self, formation: str = settings.FORMATION, names: Mapping[str, str] | None = None) -> None:
        self._formation = formation
        self._names = names or {}

    def steps(self, change: SettingsChange) -> Sequence[str]:
        """Return the pg_autoctl commands, and the ALTER SYSTEM statements for the monitor, that apply a change."""
        steps = [
            "On one node, run: PG_AUTOCTL_MONITOR=$(pg_autoctl config get pg_autoctl.monitor) "
            f"pg_autoctl {shlex.join(set_arguments(self._formation, *value))}"
            for value in self._formation_values(change)
        ]
        own = change.named("pg_auto_failover").items()
        if commands := [
            f"ALTER SYSTEM SET pgautofailover.{k} = {v};" for k, v in own if k in MONITOR_DEFAULTS
        ]:
            steps += [
                f"On the monitor, run: {command}" for command in (*commands, "SELECT pg_reload_conf();")
            ]
        if commands := [f"pg_autoctl config set timeout.{k} {v}" for k, v in own if k in KEEPER_DEFAULTS]:
            # An isolated primary must demote itself before the monitor replaces it, even halfway through these steps.
            # So change the nodes before the monitor if network_partition_timeout gets shorter, and after the monitor
            # otherwise.
            old_s, new_s = (
                settings.pace(spec)["network_partition_timeout"] for spec in (change.before, change.after)
            )
            steps.insert(
                0 if new_s < old_s else len(steps),
                f"On every node, run: {keeper_check()} && {' && '.join(commands)} && pg_autoctl reload",
            )
        if ("monitor_keepalives", 1) in own:
            step = (
                f"On every node, add {settings.FAST_URI.lstrip('&')} to the options of the monitor URI in "
                f"pg_autoctl.cfg. Then run: {keeper_check()} && pg_autoctl reload"
            )
            steps.insert(0, untested(step))
        return steps

    def _formation_values(self, change: SettingsChange) -> Iterator[tuple[str, str, int]]:
        """Yield the setting, its node or formation, and the new value.

        The order matters, because the monitor rejects a ``number-sync-standbys`` that the quorum cannot satisfy.
        """
        after = change.after
        names = {node.name: self._names.get(node.name, node.name) for node in after.nodes}
        if change.changes_sync:
            yield from ((QUORUM, names[node.name], True) for node in settings.voters(after))
            yield SYNC_STANDBYS, self._formation, settings.number_sync_standbys(after)
            if after.sync == "off":
                yield from ((QUORUM, name, False) for name in names.values())
        for index, node in enumerate(after.nodes):
            if ("nodes", index, "priority") in change.settings:
                yield PRIORITY, names[node.name], settings.priority(node)

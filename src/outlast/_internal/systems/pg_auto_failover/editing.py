"""The commands that change a running pg_auto_failover cluster, on its monitor and on its nodes.

Source: pg_auto_failover's documentation, "pg_autoctl set" and "Configuring pg_auto_failover".
"""

from __future__ import annotations

from collections.abc import Sequence

from outlast._internal.postgres.editing.editor import ConfigEditor, SettingsChange, untested
from outlast._internal.systems.pg_auto_failover import settings
from outlast._internal.systems.pg_auto_failover.section import KEEPER_DEFAULTS, MONITOR_DEFAULTS


class AutoctlEditor(ConfigEditor):
    """Produces the commands that apply a change of settings to pg_auto_failover. It does not edit any files."""

    def steps(self, change: SettingsChange) -> Sequence[str]:
        """Return the pg_autoctl commands, and the ALTER SYSTEM statements for the monitor, that apply a change."""
        steps = _sync_steps(change) if change.changes_sync else []
        for path, value in change.below("nodes").items():
            if path[1:] == ("priority",):
                name = change.after.nodes[int(path[0])].name
                steps.append(f"pg_autoctl set node candidate-priority --name {name} {value}")
        own = change.named("pg_auto_failover").items()
        if commands := [
            f"ALTER SYSTEM SET pgautofailover.{k} = {v};" for k, v in own if k in MONITOR_DEFAULTS
        ]:
            steps += [
                f"On the monitor, run: {command}" for command in (*commands, "SELECT pg_reload_conf();")
            ]
        if commands := [f"pg_autoctl config set timeout.{k} {v};" for k, v in own if k in KEEPER_DEFAULTS]:
            # An isolated primary must demote itself before the monitor replaces it, even halfway through these steps.
            # So change the nodes before the monitor if network_partition_timeout gets shorter, and after the monitor
            # otherwise.
            old_s, new_s = (
                settings.pace(spec)["network_partition_timeout"] for spec in (change.before, change.after)
            )
            steps.insert(
                0 if new_s < old_s else len(steps),
                f"On every node, run {' '.join(commands)} pg_autoctl reload",
            )
        return list(map(untested, steps))


def _sync_steps(change: SettingsChange) -> list[str]:
    """Return the commands that change the synchronous mode.

    Their order matters, because the monitor rejects a ``number-sync-standbys`` that the quorum cannot
    satisfy.
    """
    number = f"pg_autoctl set formation number-sync-standbys {settings.number_sync_standbys(change.after)}"
    names = [node.name for node in change.before.nodes if node.role != "read-only"]
    votes = [f"pg_autoctl set node replication-quorum --name {name}" for name in names]
    if change.after.sync == "off":
        return [number, *(f"{vote} false" for vote in votes)]
    return [*(f"{vote} true" for vote in votes if change.before.sync == "off"), number]

"""The PostgreSQL parameters that a change sets, and the steps that must follow, whichever file holds them."""

from __future__ import annotations

from typing import Final

from pydantic import JsonValue

from outlast.plugins.postgres.editing.editor import SettingsChange

STANDBY_NAMES: Final = "synchronous_standby_names"


def changed_parameters(change: SettingsChange, standbys: str = "*") -> dict[str, JsonValue]:
    """Return the parameters that a change sets. If ``sync`` changes, synchronous_standby_names lists ``standbys``."""
    spec = change.after
    names = f"{'ANY' if spec.sync == 'quorum' else 'FIRST'} {spec.sync_standbys} ({standbys})"
    return change.parameters | (
        {STANDBY_NAMES: "" if spec.sync == "off" else names} if change.changes_sync else {}
    )


def flush_steps(change: SettingsChange) -> list[str]:
    """Return the manual step to flush the disks if the change turns fsync on, which does not flush earlier writes."""
    is_enabled = change.parameters.get("fsync") in (True, "on")
    return ["On every node, flush the data that was written without fsync: sync"] if is_enabled else []

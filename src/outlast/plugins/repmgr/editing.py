"""Changes repmgr.conf, and the variables from which Bitnami's image writes it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from pydantic import JsonValue

from outlast.config.importers.base import Source
from outlast.plugins.compose.editing import RECREATE, with_variables
from outlast.plugins.postgres.editing.conf_text import with_assignments
from outlast.plugins.postgres.editing.editor import (
    ConfigEditor,
    NotEditableError,
    SettingsChange,
    Texts,
    conf_value,
)
from outlast.plugins.repmgr.containers import BITNAMI_VARIABLES

_FENCE: Final = "child_nodes_disconnect_command"
_RESTART: Final = "restart repmgrd: systemctl restart repmgrd"


def _settings(change: SettingsChange) -> dict[str, JsonValue]:
    """Return the lines of repmgr.conf. The key conninfo holds only options that go into the user's own string."""
    settings = {name: value for name, value in change.named("repmgr").items() if name != "conninfo"}
    if settings.get(_FENCE) == "fence":  # a cluster file's word for this command
        settings[_FENCE] = "pg_ctl stop -m immediate -D DATA_DIRECTORY"
    return settings


class RepmgrEditor(ConfigEditor):
    """The editor of repmgr.conf."""

    formats = ("repmgr",)
    is_always_strict = True

    def edits(self, sources: Sequence[Source], change: SettingsChange) -> Iterator[Texts]:
        """Change every node's file."""
        origins = {str(path[-1]): at for path, at in change.origins.items() if path[0] == "repmgr"}
        yield with_assignments(sources, _settings(change), origins)

    def follow_up(self, sources: Sequence[Source], change: SettingsChange) -> Sequence[str]:
        """Restart the daemon."""
        return [f"Make this change on every node, and {_RESTART}"]

    def steps(self, change: SettingsChange) -> Sequence[str]:
        """Name the lines."""
        lines = [f"{name}={conf_value(value)}" for name, value in _settings(change).items()]
        if options := change.named("repmgr").get("conninfo"):
            lines.append(f"{options} in conninfo")
        steps = [f"In the repmgr.conf of every node, set {', '.join(lines)}, and {_RESTART}"] if lines else []
        for path, value in change.below("nodes").items():
            if path[1:] == ("priority",):
                name = change.after.nodes[int(path[0])].name
                steps.append(
                    f"In the repmgr.conf of {name}, set priority={value}. Then run: repmgr standby register --force"
                )
        return steps


class BitnamiRepmgrEditor(ConfigEditor):
    """The editor of a Compose project of Bitnami's postgresql-repmgr."""

    formats = ("compose",)

    def edits(self, sources: Sequence[Source], change: SettingsChange) -> Iterator[Texts]:
        """Set the variables of each node's service."""
        names = {setting: variable for variable, (setting, _) in BITNAMI_VARIABLES.items()}
        settings = change.named("repmgr")
        if not settings or not settings.keys() <= names.keys():
            raise NotEditableError
        yield with_variables(sources, change, {names[name]: value for name, value in settings.items()})

    def follow_up(self, sources: Sequence[Source], change: SettingsChange) -> Sequence[str]:
        """Create the containers again."""
        return [RECREATE]

"""Edits repmgr.conf, or the variables from which Bitnami's image generates it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

from outlast._internal.systems.repmgr.conf_values import FENCE_SETTING, common_settings, fence_command
from outlast._internal.systems.repmgr.containers import BITNAMI_VARIABLES
from outlast._internal.systems.repmgr.importer import RepmgrImporter
from outlast._internal.translate.compose.editing import BEFORE_RECREATE, RECREATE, with_variables
from outlast.plugins.postgres import sdk as pg
from outlast.sdk import ConfigError, Source

_RESTART: Final = pg.untested(
    "While the primary is up, restart repmgrd on one node at a time. Check first that PostgreSQL does not run inside "
    "repmgrd's service, or it stops too. If its unit is named repmgrd, run: systemctl restart repmgrd"
)
# A changed conninfo must be registered again, because repmgrd connects to other nodes with the conninfo in
# the table repmgr.nodes, not with the conninfo in their files.
_REGISTER: Final = pg.untested(
    "Store the new conninfo: run repmgr primary register --force on the primary, repmgr standby register --force on "
    "each standby, and repmgr witness register --force -h PRIMARY on a witness."
)
_PATHS: Final = {
    "pg_bindir": "the absolute path of the directory that contains pg_ctl",
    "data_directory": "the absolute path of the data directory",
}


def _stated_paths(change: pg.SettingsChange) -> dict[str, dict[str, str]]:
    """Return the absolute ``pg_bindir`` and ``data_directory`` that each of the user's repmgr.conf files sets."""
    paths = {}
    with change.snapshot.active():
        for file in list(change.snapshot.names.values()):
            # a script or a Compose file can look like a repmgr.conf but fail to parse
            with suppress(ConfigError):
                if RepmgrImporter().fits(source := Source.read(file)):
                    lines = pg.read_conf(source, pg.Draft(pg.ThisMachine())).values()
                    paths[file] = {
                        line.name: line.value
                        for line in lines
                        if line.name in _PATHS and line.value.startswith("/")
                    }
    return paths


def _fence_steps(change: pg.SettingsChange) -> Iterator[str]:
    stated = _stated_paths(change)
    files = stated or {"the repmgr.conf of every node": {}}
    for file, paths in files.items():
        command = fence_command(*(paths.get(name, name.upper()) for name in _PATHS))
        step = f"In {file}, set: {FENCE_SETTING}={pg.quote(command)}"
        yield step if len(paths) == len(_PATHS) else pg.untested(step)
    for name, meaning in _PATHS.items():
        if any(name not in paths for paths in files.values()):
            yield f"Replace {name.upper()} with {meaning}."
    if 0 < len(stated) < len(change.before.nodes):
        yield "Do the same on the other nodes, each with its own paths."
    yield pg.untested(
        "Make sure that no service manager or container runtime restarts PostgreSQL after the fence stops it."
    )


class RepmgrEditor(pg.ConfigEditor):
    """Applies a change of settings to the user's repmgr.conf files."""

    formats = ("repmgr",)
    is_always_strict = True

    def edits(self, sources: Sequence[Source], change: pg.SettingsChange) -> Iterator[pg.Texts]:
        """Yield the edited repmgr.conf files."""
        origins = {str(path[-1]): at for path, at in change.origins.items() if path[0] == "repmgr"}
        yield pg.with_assignments(sources, common_settings(change), origins)

    def follow_up(self, sources: Sequence[Source], change: pg.SettingsChange) -> Sequence[str]:
        """Return the steps after the edit: repeat it on every node, and restart repmgrd."""
        return ["Make this change on every node.", _RESTART]

    def steps(self, change: pg.SettingsChange) -> Sequence[str]:
        """Return instructions for applying the change by hand."""
        lines = [f"{name}={pg.conf_value(value)}" for name, value in common_settings(change).items()]
        if options := change.named("repmgr").get("conninfo"):
            lines.append(f"{options} in conninfo")
        steps = [f"In the repmgr.conf of every node, set {', '.join(lines)}."] if lines else []
        if change.named("repmgr").get(FENCE_SETTING) == "fence":
            steps += _fence_steps(change)
        if options:
            steps.append(_REGISTER)
        if steps:
            steps.append(_RESTART)
        for path, value in change.below("nodes").items():
            if path[1:] == ("priority",):
                name = change.after.nodes[int(path[0])].name
                steps.append(
                    pg.untested(
                        f"In the repmgr.conf of {name}, set priority={value}. Then run: repmgr standby register --force"
                    )
                )
        return steps


class BitnamiRepmgrEditor(pg.ConfigEditor):
    """Applies a change of settings to a Compose project that uses Bitnami's postgresql-repmgr image."""

    formats = ("compose",)

    def edits(self, sources: Sequence[Source], change: pg.SettingsChange) -> Iterator[pg.Texts]:
        """Yield the Compose files with the variables set in each node's service."""
        names = {setting: variable for variable, (setting, _) in BITNAMI_VARIABLES.items()}
        settings = change.named("repmgr")
        if not settings or not settings.keys() <= names.keys():
            raise pg.NotEditableError
        yield with_variables(sources, change, {names[name]: value for name, value in settings.items()})

    def follow_up(self, sources: Sequence[Source], change: pg.SettingsChange) -> Sequence[str]:
        """Return the steps that recreate the containers."""
        return [*BEFORE_RECREATE, pg.untested(RECREATE)]

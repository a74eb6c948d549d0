"""Changes parameters and synchronous standbys in postgresql.conf, or with ALTER SYSTEM."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.backup_directory import CHECK_FIRST
from outlast._internal.deployment.formats.conf import AUTO_CONF, parse_conf
from outlast._internal.postgres.editing.conf_text import with_assignments
from outlast._internal.postgres.editing.editor import (
    EDITORS,
    PARAMETERS,
    ConfigEditor,
    SettingsChange,
    Texts,
    conf_value,
    falls_back,
    untested,
)
from outlast._internal.postgres.editing.parameters import (
    ANY_STANDBY,
    NEED_RESTART,
    changed_parameters,
    flush_steps,
    restart_order,
)
from outlast._internal.postgres.editing.parameters import STANDBY_NAMES as STANDBY_NAMES

_NEVER_FALLS_BACK: Final = (
    "PostgreSQL never falls back to asynchronous replication by itself. To match the tested sync=on, your failover "
    f"tooling must clear {STANDBY_NAMES} while no standby is connected."
)


class PostgresqlEditor(ConfigEditor):
    """The editor of postgresql.conf, for the settings that the cluster's manager leaves to PostgreSQL."""

    formats = ("postgresql",)

    def edits(self, sources: Sequence[Source], change: SettingsChange) -> Iterator[Texts]:
        """Yield the servers' files with the parameters changed, unless the manager's editor handles the change."""
        manager = EDITORS.get(change.after.system)
        if manager is not None and manager.steps(change):
            return
        origins = {str(path[-1]): at for path, at in change.origins.items() if path[:-1] in (PARAMETERS, ())}
        origins[STANDBY_NAMES] = origins.get("sync", ())
        mains = [source for source in sources if source.name not in (AUTO_CONF, "recovery.conf")]
        named = [source for source in mains if source.name.startswith("postgresql")]
        yield with_assignments(named or mains, changed_parameters(change, self._standbys(change)), origins)

    def follow_up(self, sources: Sequence[Source], change: SettingsChange) -> Sequence[str]:
        """Return the caveats, and the steps that reload or restart every server."""
        return [
            *_caveats(change, self._standbys(change)),
            untested(f"Make this change on every server, then {_activation(change)}"),
            *flush_steps(change),
        ]

    def steps(self, change: SettingsChange) -> Sequence[str]:
        """Return the steps that make the change with ALTER SYSTEM."""
        commands = [
            f"ALTER SYSTEM SET {name} = {conf_value(v)};" for name, v in changed_parameters(change).items()
        ]
        if not commands:
            return ()
        return [
            *_caveats(change),
            # Use one step per command. psql -c runs several statements as one transaction, and ALTER SYSTEM cannot
            # run inside a transaction.
            *(untested(f"On every server, run: {command}") for command in commands),
            untested(f"After changing every server, {_activation(change)}"),
            *flush_steps(change),
        ]

    def _standbys(self, change: SettingsChange) -> str:
        """Return the standby list from ``synchronous_standby_names`` in the user's files.

        Return ``*`` if no file has a list, or if the files have different lists.
        """
        lists: set[str] = set()
        for at in change.origins.get(("sync",), ()):
            if at.key.lower() == STANDBY_NAMES and at.line:
                lines = parse_conf(Source.read(at.file).text)
                values = (line.value for line in lines if line.number == at.line)
                lists.update(value.rpartition("(")[2].rstrip(") ") for value in values if value)
        return str(lists.pop()) if len(lists) == 1 else "*"


def needs_restart(change: SettingsChange) -> bool:
    """Return whether one of the parameters is known to take effect only when a server starts."""
    return any(map(NEED_RESTART.fullmatch, change.parameters))


def _activation(change: SettingsChange) -> str:
    if needs_restart(change):
        check = f" {CHECK_FIRST}" if change.after.system == "pg_auto_failover" else ""
        return (
            f"restart them one at a time, {restart_order(change)}. Writes pause while the primary or a required "
            f"standby restarts. Suspend automatic failover until the primary is back.{check}"
        )
    when = " once the standbys are streaming, or commits will block" if change.changes_sync else ""
    return f"reload each one{when}: SELECT pg_reload_conf();"


def _caveats(change: SettingsChange, standbys: str = "*") -> list[str]:
    if not change.changes_sync or change.after.sync == "off":
        return []
    return [
        *([ANY_STANDBY] if standbys == "*" else []),
        *([_NEVER_FALLS_BACK] if falls_back(change.after) else []),
    ]

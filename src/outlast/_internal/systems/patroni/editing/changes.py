"""Translates a change of settings into Patroni's configuration keys, and into steps for a running cluster.

Source: Patroni documentation, "Patroni configuration" and "patronictl".
"""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.document import dotted
from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.importers.base import Source
from outlast._internal.postgres.editing.editor import PARAMETERS, SettingsChange, option_value, plain_value
from outlast._internal.postgres.editing.parameters import flush_steps
from outlast._internal.postgres.editing.postgresql_conf import needs_restart
from outlast._internal.systems.patroni.editing.restarts import restart_postgresql
from outlast._internal.systems.patroni.settings import DYNAMIC_KEYS
from outlast._internal.systems.patroni.umask import kept_umask
from outlast._internal.translate.kubernetes import lookup

_STREAMING: Final = "Check that every standby is streaming without lag: patronictl list"
_NEW_SLOTS: Final = "Writes pause briefly while a synchronous standby reconnects to use its slot."
_EDIT_CONFIG: Final = "patronictl edit-config"
_SYNC_DEFAULTS: Final[Mapping[Path, JsonValue]] = {
    ("synchronous_mode_strict",): False,
    ("synchronous_node_count",): 1,
}


def dynamic_settings(change: SettingsChange) -> dict[Path, JsonValue]:
    """Return the part of a change that belongs in Patroni's dynamic configuration, by key path."""
    settings: dict[Path, JsonValue] = {}
    if change.changes_sync:
        mode = change.after.sync
        settings["synchronous_mode",] = "quorum" if mode == "quorum" else mode != "off"
        settings["synchronous_mode_strict",] = change.is_strict
        settings["synchronous_node_count",] = change.after.sync_standbys
    settings |= {(*PARAMETERS, name): value for name, value in change.parameters.items()}
    own = change.below("patroni").items()
    return settings | {path: value for path, value in own if path[0] in (*DYNAMIC_KEYS, "postgresql")}


def node_settings(change: SettingsChange) -> dict[Path, JsonValue]:
    """Return the part of a change that belongs in every node's patroni.yml, by key path."""
    own = change.below("patroni").items()
    settings = {path: value for path, value in own if path[0] not in (*DYNAMIC_KEYS, "postgresql")}
    if ("watchdog",) in change.settings:
        settings = {("watchdog", "mode"): "required" if change.after.watchdog else "off", **settings}
    return settings


def node_tags(change: SettingsChange) -> dict[str, dict[Path, JsonValue]]:
    """Return the tags that change, by node."""
    tags: dict[str, dict[Path, JsonValue]] = {}
    for path, value in change.below("nodes").items():
        if path[1:2] in (("tags",), ("priority",)):
            name = "failover_priority" if path[1] == "priority" else path[2]
            tags.setdefault(change.after.nodes[int(path[0])].name, {})["tags", name] = value
    return tags


def value_at(document: object, path: Path) -> object:
    """Return the value at a key path in nested mappings, or None."""
    return lookup(document, *path)


def placed(document: object, root: Path, settings: Mapping[Path, JsonValue]) -> dict[Path, JsonValue]:
    """Return the settings that must be written to ``document``, with ``root`` prepended to each path.

    A setting is omitted if the document already has that value. It is also omitted if the document lacks it and the
    value is Patroni's default, as listed in ``_SYNC_DEFAULTS``.
    """
    return {
        (*root, *path): value
        for path, value in settings.items()
        if (present := value_at(document, (*root, *path))) != value
        and (present is not None or path not in _SYNC_DEFAULTS or _SYNC_DEFAULTS[path] != value)
    }


def edit_config(change: SettingsChange, settings: Mapping[Path, JsonValue]) -> list[str]:
    """Return the steps that apply dynamic settings to a running cluster with patronictl."""
    words, before = [], change.before
    # Do not send a synchronous setting that stays at its default. The running cluster may be stricter than
    # its bootstrap.dcs, and sending the default would weaken it.
    present: dict[Path, JsonValue] = {
        ("synchronous_mode_strict",): before.sync == "strict" or bool(before.sync_strict),
        ("synchronous_node_count",): before.sync_standbys,
    }
    for path, value in settings.items():
        if path in present and value == present[path] == _SYNC_DEFAULTS[path]:
            continue
        is_parameter = path[:2] == PARAMETERS
        words += ["-p", f"{path[2]}={plain_value(value)}"] if is_parameter else []
        words += [] if is_parameter else ["-s", f"{dotted(path)}={option_value(value)}"]
    if not words:
        return []
    return [
        *([_STREAMING] if change.changes_sync else []),
        *([_NEW_SLOTS] if ("postgresql", "use_slots") in settings and change.after.sync != "off" else []),
        f"{_EDIT_CONFIG} {shlex.join(words)}",
        *(restart_postgresql(change) if needs_restart(change) else []),
    ]


def parameter_checks(change: SettingsChange) -> list[str]:
    """Return the steps that verify changed PostgreSQL parameters, and that flush the disks if fsync is turned on."""
    shown = " ".join(f"SHOW {name};" for name in change.parameters)
    check = (
        f"On every node, wait for the new value, which ALTER SYSTEM, ROLE or DATABASE can override: {shown}"
    )
    return [check, *flush_steps(change)] if shown else []


def enables_watchdog(change: SettingsChange) -> bool:
    return node_settings(change).get(("watchdog", "mode"), "off") != "off"


def shared_and_own(sources: Sequence[Source], change: SettingsChange) -> tuple[list[str], list[str]]:
    """Return two lists of steps: for the dynamic configuration, and for editing the nodes' files."""
    dynamic = dynamic_settings(change)
    own = [overridden(source.yaml([]).data, dynamic) for source in sources]
    shared = {
        path: value for path, value in dynamic.items() if not own or any(path not in keys for keys in own)
    }
    why = "Patroni reads bootstrap.dcs only when it creates the cluster. To change a running cluster, run: "
    steps = [why + step if step.startswith(_EDIT_CONFIG) else step for step in edit_config(change, shared)]
    if any(own) or node_settings(change):
        return steps, ["Make this change to patroni.yml on every node"]
    return steps, [f"Make this change on {name}" for name in node_tags(change)]


def overridden(document: object, settings: Mapping[Path, JsonValue]) -> dict[Path, JsonValue]:
    """Return the dynamic settings that a node's own file overrides."""
    with kept_umask():  # imported lazily: Patroni is needed only when a fix is proposed
        from patroni.postgresql.config import ConfigHandler

    return {
        path: value
        for path, value in settings.items()
        if path[0] == "postgresql"
        and path[-1] not in ("use_slots", *ConfigHandler.CMDLINE_OPTIONS)
        and value_at(document, path) is not None
    }

"""Imports the ``postgresql`` section, which appears both in the DCS and in each node's patroni.yml.

A node's own value wins, except for ``use_slots`` and the parameters that must be equal on all nodes.

Source: Patroni's config.py and postgresql/config.py.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.importers.base import At, shown
from outlast._internal.deployment.formats.patroni import parse_bool
from outlast._internal.deployment.model.patroni_dynamic import (
    DERIVED_PARAMETERS,
    SHARED_PARAMETERS,
    accepts_parameter,
)
from outlast._internal.deployment.model.patroni_local import REJOIN_SWITCHES
from outlast._internal.postgres.servers.access import REPLICATOR
from outlast._internal.systems.patroni.importers.documents import (
    local_model,
)
from outlast._internal.translate.conf_file import included, read_conf
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.evidence import Fact, Precedence
from outlast._internal.translate.postgres import take_hba, take_parameters
from outlast._internal.translate.synchronous import take_standby_names
from outlast._internal.translate.walk import Mapped, Walk

LIVE_CLAIM: Final = 99
"""The score of ``patronictl show-config`` output (the live configuration) as evidence that Patroni is the manager.

Importers record such a score in ``Draft.claims``. No other kind of file gets this score. A later importer that finds
this score therefore knows that the live configuration was read.
"""

STANDBY_NAMES: Final = "synchronous_standby_names"
_DURABILITY: Final = ("synchronous_commit", "fsync", "full_page_writes")
_OWN_PLACE: Final = "the lab uses its own file locations"
YOUR_PROGRAM: Final = "this program is not available in the lab"
_POSTGRESQL: Final[Mapping[str, str]] = {
    **dict.fromkeys(("callbacks", "pre_promote", "before_stop"), YOUR_PROGRAM),
    **dict.fromkeys(
        ("create_replica_methods", "create_replica_method"), "the lab creates standbys with pg_basebackup"
    ),
    "basebackup": "the lab uses its own options to create standbys",
    "recovery_conf": "Patroni configures recovery itself; set backup=on to add a WAL archive",
    **dict.fromkeys(
        ("data_dir", "config_dir", "pgpass", "krbsrvname", "bin_name", "proxy_address"),
        _OWN_PLACE,
    ),
    **dict.fromkeys(
        ("use_unix_socket", "use_unix_socket_repl"), "in the lab, Patroni connects through the Unix socket"
    ),
    "pg_ident": "the lab does not use user name maps",
}
_SWITCHES: Final = (*REJOIN_SWITCHES, "use_slots")
_OVERRIDDEN: Final = "overridden by the node's local configuration"


def is_template(value: JsonValue) -> bool:
    """Return whether a value holds a placeholder that another program fills in."""
    return isinstance(value, str) and any(mark in value for mark in ("{{", "{%", "$"))


def shared_section(walk: Walk, *path: str, local: Mapped | None = None) -> None:
    """Import the ``postgresql`` section of the dynamic configuration.

    Args:
        local: The node's own ``postgresql`` section from the same file, which takes precedence.
    """
    local = local or {}
    own = local.get("parameters")
    overridden = {name.lower() for name in own if not _is_dcs_only(name)} if isinstance(own, dict) else set()
    _options(walk, path, Precedence.FILE)
    _parameters(walk, (*path, "parameters"), Precedence.FILE, overridden)
    if local.get("pg_hba"):
        walk.leave_out(_OVERRIDDEN, *path, "pg_hba", harmless=True)
    else:
        hba(walk, *path, "pg_hba")


def local_section(walk: Walk) -> None:
    """Import the ``postgresql`` section of a node's patroni.yml."""
    _warn_if_nodes_differ(walk)
    _options(walk, ("postgresql",), Precedence.OVERRIDE)
    _parameters(walk, ("postgresql", "parameters"), Precedence.OVERRIDE, ())
    if walk.get_unseen("postgresql", "pg_hba") and live_config(walk.draft):
        _, at = walk.draft.settings.get(("postgresql", "pg_hba"), (None, None))
        if at is not None and _is_from_dcs(walk.draft, at):
            walk.draft.retract(("postgresql", "pg_hba"), _OVERRIDDEN, harmless=True)
    hba(walk, "postgresql", "pg_hba")


def live_config(draft: Draft) -> At | None:
    """Return the location of the imported output of ``patronictl show-config``, or None if there is none."""
    strength, at = draft.claims.get("patroni", (0, None))
    return at if strength == LIVE_CLAIM else None


def _is_from_dcs(draft: Draft, at: At) -> bool:
    live = live_config(draft)
    return at.key.startswith("bootstrap.") or (live is not None and live.file == at.file)


def _is_dcs_only(name: str) -> bool:
    return name.lower() in (*SHARED_PARAMETERS, *DERIVED_PARAMETERS)


def _options(walk: Walk, path: Path, precedence: int) -> None:
    draft = walk.draft
    for key, value in walk.mapping(*path).items():
        at, to = walk.at(*path, key), ("patroni", "postgresql", key)
        if key == "custom_conf" and value:
            _custom_conf(draft, at, walk.text(*path, key))
        elif key in _POSTGRESQL:
            walk.leave_out(_POSTGRESQL[key], *path, key, harmless=_is_harmless(key, value))
            if key in ("pre_promote", "before_stop") and value:
                draft.warn(
                    at,
                    f"the lab does not run your {key} script, so any fencing that it performs is not tested",
                    replaces="failover",
                )
            elif key == "recovery_conf" and isinstance(value, dict) and value.get("recovery_min_apply_delay"):
                draft.warn(at, "recovery_min_apply_delay is ignored because the lab has no delayed standbys")
        elif key not in (*_SWITCHES, "pg_ctl_timeout") or walk.get(*path, key) is None:
            continue
        elif key == "use_slots" and precedence == Precedence.OVERRIDE:
            draft.leave_out(at, "Patroni reads this setting only from the DCS", harmless=True)
        elif is_template(value):
            draft.warn(
                at,
                f"{shown(value)} is an unfilled template; add --set patroni.postgresql.{key}=VALUE",
                about_sync="sync" in key,
            )
        else:
            draft.take(at, to, bool(parse_bool(value)) if key in _SWITCHES else value, precedence=precedence)


def _is_harmless(key: str, value: JsonValue) -> bool:
    """Return whether the lab can omit this key of Patroni's ``postgresql`` section without affecting failovers."""
    if key.startswith("create_replica_method"):
        return value == ["basebackup"]
    if key == "basebackup":  # the options accepted below only affect a copy's speed and logging
        options = value if isinstance(value, list) else [value]
        names = {
            str(name) for option in options for name in (option if isinstance(option, dict) else [option])
        }
        return names <= {"checkpoint", "max-rate", "verbose", "progress"}
    return key in (
        "data_dir",
        "config_dir",
        "pgpass",
        "proxy_address",
        "use_unix_socket",
        "use_unix_socket_repl",
    )


def _custom_conf(draft: Draft, at: At, target: str) -> None:
    """Import the ``custom_conf`` file, which Patroni includes at the top of postgresql.conf.

    The parameters in Patroni's configuration override those in the file.
    """
    for source in included(draft, at, target, []):
        lines = read_conf(source, draft)
        for name, line in lines.items():
            if _is_dcs_only(name):
                draft.leave_out(line.at, "Patroni overrides this parameter", harmless=True)
            elif name == STANDBY_NAMES:
                _standby_names(draft, line.at, line.value, is_local=False)
        kept = {
            name: line.value
            for name, line in lines.items()
            if not _is_dcs_only(name) and name != STANDBY_NAMES
        }
        places = {name: line.at for name, line in lines.items()}
        take_parameters(draft, kept, places.__getitem__, precedence=Precedence.WEAK)


def _parameters(walk: Walk, path: Path, precedence: int, overridden: Collection[str]) -> None:
    draft, kept = walk.draft, {}
    parameters = walk.mapping(*path)
    walk.get(*path)
    for name, stated in parameters.items():
        value = shown(stated) if isinstance(stated, bool) else stated
        at = walk.at(*path, name)
        if name.lower() in overridden:
            draft.leave_out(at, _OVERRIDDEN, harmless=True)
        elif name.lower() == STANDBY_NAMES:
            _standby_names(draft, at, stated, is_local=precedence == Precedence.OVERRIDE)
        elif name in _DURABILITY and is_template(value):
            draft.warn(at, f"{shown(value)} is an unfilled template; the lab runs with {name} enabled")
        elif name.lower() not in SHARED_PARAMETERS:
            kept[name] = value
        elif precedence == Precedence.OVERRIDE:
            draft.leave_out(
                at,
                "Patroni ignores this parameter in a node's local configuration and reads it only from the DCS",
                harmless=True,
            )
        elif is_template(value) or accepts_parameter(name.lower(), value):
            kept[name] = value
        else:
            draft.leave_out(at, f"Patroni rejects {shown(value)} and uses its default", harmless=True)
    if "wal_keep_size" in kept and kept.pop("wal_keep_segments", None) is not None:
        draft.leave_out(
            walk.at(*path, "wal_keep_segments"), "Patroni uses wal_keep_size instead", harmless=True
        )
    take_parameters(draft, kept, lambda name: walk.at(*path, name), precedence=precedence)


def hand_set_sync(draft: Draft) -> At | None:
    """If the imported ``sync`` mode came from ``synchronous_standby_names``, return that parameter's location."""
    _, at = draft.settings.get(("sync",), (None, None))
    return at if at is not None and STANDBY_NAMES in at.key.lower() else None


def retract_sync(draft: Draft, why: str) -> None:
    """Remove the synchronous settings that were imported so far."""
    for key in ("sync", "sync_strict", "sync_standbys"):
        if (key,) in draft.settings:
            draft.retract((key,), why, harmless=True)


def _standby_names(draft: Draft, at: At, value: JsonValue, *, is_local: bool) -> None:
    """Import ``synchronous_standby_names``, which Patroni honours only while ``synchronous_mode`` is off."""
    mode, _ = draft.settings.get(("sync",), ("off", None))
    earlier, names = hand_set_sync(draft), str(value or "").strip()
    if mode != "off" and earlier is None:
        draft.leave_out(at, "Patroni overrides this parameter when synchronous_mode is on", harmless=True)
        return
    if is_template(value):
        draft.unknown(Fact.SYNC, f"{STANDBY_NAMES} is an unfilled template", at)
        draft.warn(at, f"{shown(value)} is an unfilled template; add --set sync=MODE", about_sync=True)
        return
    if earlier is not None and is_local and _is_from_dcs(draft, earlier):
        retract_sync(draft, _OVERRIDDEN)
    elif mode == "off" and names:
        retract_sync(draft, f"{STANDBY_NAMES} enables synchronous replication regardless of this setting")
    take_standby_names(draft, at, names)
    if names:
        draft.warn(
            at,
            f"{STANDBY_NAMES} is set manually, so Patroni may promote a standby that is missing committed writes. "
            "The lab uses synchronous_mode instead, which does not have this risk",
            about_sync=True,
        )


def _warn_if_nodes_differ(walk: Walk) -> None:
    """Warn about a durability parameter that only some nodes set, since a lab applies it to all nodes."""
    draft, file = walk.draft, walk.at().file
    others = {note.at.file for note in draft.notes if note.at.key == "name"} - {file}
    own = walk.mapping("postgresql", "parameters")
    if not others:
        return
    for name in _DURABILITY:
        key: Path = ("fsync",) if name == "fsync" else ("postgresql", "parameters", name)
        value, at = draft.settings.get(key, ("on", walk.at()))
        set_by_others = draft.precedences.get(key) == Precedence.OVERRIDE and at.file in others
        if name in own and not set_by_others and shown(own[name]) != shown(value):
            at = walk.at("postgresql", "parameters", name)
        elif name in own or not set_by_others:
            continue
        draft.warn(
            at, f"only some nodes set {name}; the lab applies it to all nodes", about_sync="sync" in name
        )


def hba(walk: Walk, *path: str) -> None:
    """Import the pg_hba rules at ``path``."""
    lines = walk.items(*path)
    name = local_model(walk).login("replication")["username"].text if lines else ""
    take_hba(
        walk.draft,
        [(walk.at(*path, index), str(line)) for index, line in enumerate(lines)],
        name or REPLICATOR,
    )

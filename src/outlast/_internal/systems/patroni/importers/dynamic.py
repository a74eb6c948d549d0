"""Imports Patroni's dynamic configuration from ``bootstrap.dcs`` or ``patronictl show-config``.

Source: Patroni's global_config.py and config.py.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.importers.base import At, shown
from outlast._internal.deployment.formats.patroni import parse_bool, parse_int
from outlast._internal.deployment.model.patroni_dynamic import (
    DEFAULT_TIMING,
    PatroniDynamicConfig,
)
from outlast._internal.systems.etcd.section import ELECTION, OPTIONS
from outlast._internal.systems.patroni.importers.servers import (
    hand_set_sync,
    is_template,
    live_config,
    retract_sync,
    shared_section,
)
from outlast._internal.systems.patroni.settings import DYNAMIC_KEYS
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.evidence import Fact
from outlast._internal.translate.synchronous import take_sync
from outlast._internal.translate.walk import Mapped, Walk

_NUMBERS: Final = (
    *("maximum_lag_on_failover", "maximum_lag_on_syncnode", "max_timelines_history"),
    *("primary_start_timeout", "primary_stop_timeout", "primary_race_backoff", "member_slots_ttl"),
)
_SWITCHES: Final = ("failsafe_mode", "check_timeline")
_SYNC: Final = ("synchronous_mode", "synchronous_mode_strict", "synchronous_node_count")
_SLOTS: Final = ("slots", "permanent_slots", "permanent_replication_slots")
_FORMER: Final = {
    "master_start_timeout": "primary_start_timeout",
    "master_stop_timeout": "primary_stop_timeout",
}
KEYS: Final = tuple(sorted(DYNAMIC_KEYS))
"""The keys that have an effect only in the dynamic configuration."""


def dynamic(walk: Walk, *path: str, local: Mapped | None = None) -> None:
    """Import the dynamic configuration at ``path``, which Patroni keeps in the DCS.

    Args:
        local: The ``postgresql`` section of the same node's file, which overrides the dynamic configuration.
    """
    draft, live = walk.draft, live_config(walk.draft)
    if live is not None and live.file != walk.at().file:
        walk.rest(
            f"used only to initialize the DCS; the live configuration comes from {live.file}",
            *path,
            harmless=".*",
        )
        return
    settings = walk.mapping(*path)
    timing(walk, settings, *path)
    _sync(walk, *path)
    for key in settings:
        at = walk.at(*path, key)
        if _FORMER.get(key) in settings:
            walk.leave_out(f"Patroni uses {_FORMER[key]} instead", *path, key, harmless=True)
        elif key in (*_NUMBERS, *_FORMER, *_SWITCHES, "ignore_slots"):
            _setting(draft, at, key, walk.get(*path, key))
        elif key in _SLOTS:
            _slots(walk, *path, key)
        elif key == "standby_cluster":
            _standby_cluster(draft, at, walk.get(*path, key))
        elif key == "pause" and parse_bool(walk.get(*path, key)):
            draft.warn(at, "your cluster is paused and does not fail over; the lab is not paused")
    shared_section(walk, *path, "postgresql", local=local)


def defaults(draft: Draft) -> None:
    """Record Patroni's and etcd's defaults, which apply to the settings that the user's files leave out.

    Only two kinds are recorded: defaults that differ from a lab's, and defaults that the import report must show.
    """
    draft.default(("sync",), "off", "Patroni's default")
    draft.default(("profile",), "default", "Patroni's default")
    draft.default(("patroni", "postgresql", "use_pg_rewind"), False, "Patroni's default")
    if draft.system == "patroni":
        draft.default(("etcd", ELECTION), int(OPTIONS[ELECTION][0]), "etcd's default")


def _setting(draft: Draft, at: At, key: str, value: JsonValue) -> None:
    name = _FORMER.get(key, key)
    if is_template(value):
        draft.warn(
            at,
            f"{shown(value)} is an unfilled template; add --set patroni.{name}=VALUE",
            about_sync="sync" in name,
        )
    elif key in _SWITCHES:
        draft.take(at, ("patroni", key), bool(parse_bool(value)))
    elif key == "ignore_slots":
        draft.take(at, ("patroni", key), value or [])
    elif (number := parse_int(value, "s" if key == "member_slots_ttl" else "")) is None:
        draft.warn(
            at,
            f"Patroni accepts only a plain number here, so it ignores {shown(value)} and uses its default",
            harmless=True,
        )
    else:
        draft.take(
            at,
            ("patroni", name),
            number,
            why="" if name == key else f"{key} is the former name of this setting",
            harmless=True,
        )


def _sync(walk: Walk, *path: str) -> None:
    draft = walk.draft
    stated = {key: value for key in _SYNC if (value := walk.get(*path, key)) is not None}
    config = PatroniDynamicConfig.of(stated)
    switches = ["synchronous_mode_strict"] if config.is_quorum else _SYNC[:2]
    for key, value in stated.items():
        at = walk.at(*path, key)
        if is_template(value):
            draft.unknown(Fact.SYNC, f"{key} is an unfilled template", at)
            draft.warn(
                at,
                f"{shown(value)} is an unfilled template; replace it with a value, or add --set sync=MODE",
                about_sync=True,
            )
        elif key in switches and parse_bool(value) is None:
            draft.warn(
                at, f"Patroni does not recognize the value {shown(value)} and treats it as off", harmless=True
            )
    mode, is_on = stated.get("synchronous_mode"), config.is_synchronous
    at = walk.at(*path, "synchronous_mode")
    if is_on:
        if hand_set_sync(draft):
            retract_sync(draft, "Patroni overrides this parameter when synchronous_mode is on")
        take_synchronous_mode(draft, at, config)
    elif mode is not None and not is_template(mode) and not hand_set_sync(draft):
        take_sync(draft, at, "off")
    for key in _SYNC[1:]:
        if key in stated and is_on:
            draft.accept(walk.at(*path, key), "included in the sync setting")
        elif key in stated:
            draft.leave_out(walk.at(*path, key), "has no effect without synchronous_mode", harmless=True)


def timing(walk: Walk, settings: Mapped, *path: str) -> None:
    """Import the effective ttl, loop_wait and retry_timeout. Patroni adjusts values outside its limits."""
    draft, stated = walk.draft, {}
    for key in (key for key in DEFAULT_TIMING if key in settings):
        value, at = walk.get(*path, key), walk.at(*path, key)
        if is_template(value):
            draft.unknown(Fact.TIMING, f"{key} is an unfilled template", at)
            draft.warn(at, f"{shown(value)} is an unfilled template; add --set patroni.{key}=SECONDS")
        elif value is not None:
            stated[key] = at
    if not stated:
        return
    config = PatroniDynamicConfig.of({key: settings[key] for key in stated})
    for invalid in config.invalid_timeouts:
        raise stated[invalid.key].error(f"must be an integer number of seconds, got {shown(invalid.value)}")
    asked, runs, first = config.asked_timing, config.timing, next(iter(stated.values()))
    conflicts = _spell_out_earlier_timing(draft, runs)
    rule = (
        "Patroni enforces ttl ≥ 20, loop_wait ≥ 1, retry_timeout ≥ 3 and loop_wait + 2 × retry_timeout ≤ ttl"
    )
    if runs != asked:
        changes = " and ".join(
            f"{key} from {asked[key]} to {runs[key]}" for key in asked if runs[key] != asked[key]
        )
        draft.warn(
            first, f"Patroni changes {changes}, because {rule.replace('Patroni', 'it')}", harmless=True
        )
    for key in DEFAULT_TIMING:
        at, why = (
            stated.get(key, first),
            "" if runs[key] == asked[key] else f"adjusted from {asked[key]} because {rule}",
        )
        if runs == DEFAULT_TIMING and not conflicts:
            if key in stated:
                draft.take(at, ("profile",), "default", why=why, harmless=True)
        elif key in stated or why or conflicts:
            draft.take(at, ("patroni", key), runs[key], why=why, harmless=True)


def _spell_out_earlier_timing(draft: Draft, runs: Mapping[str, int]) -> bool:
    """Return whether a file that was imported earlier set timeouts that differ from those in ``runs``.

    If so, also record the earlier file's ttl, loop_wait and retry_timeout, even those that it left at their defaults.
    The import detects a conflict only between recorded values, and the caller records the new values next.

    Args:
        runs: The timeouts that Patroni would use with the current file.
    """
    taken = {key: draft.settings.get(("patroni", key)) for key in DEFAULT_TIMING}
    source = next(filter(None, (*taken.values(), draft.settings.get(("profile",)))), None)
    earlier = {key: found[0] if found else DEFAULT_TIMING[key] for key, found in taken.items()}
    if source is None or earlier == runs:
        return False
    for key, found in taken.items():
        if found is None:
            draft.take(source[1], ("patroni", key), earlier[key])
    return True


def _slots(walk: Walk, *path: str) -> None:
    for name, slot in walk.mapping(*path).items():
        at = walk.at(*path, name)
        walk.get(*path, name)
        if isinstance(slot, dict) and (slot.get("type") == "logical" or slot.get("plugin")):
            walk.draft.leave_out(at, "this logical slot belongs to a database that does not exist in the lab")
        else:
            walk.draft.take(at, ("patroni", "slots", name), {"type": "physical"})
            if slot and slot != {"type": "physical"}:
                walk.draft.change(at, "the lab creates a physical slot without further options")


def _standby_cluster(draft: Draft, at: At, value: JsonValue) -> None:
    if PatroniDynamicConfig.of({"standby_cluster": value}).is_standby_cluster:
        warn_standby_cluster(draft, at)
    else:
        draft.leave_out(at, "no upstream cluster is specified", harmless=True)


def warn_standby_cluster(draft: Draft, at: At) -> None:
    """Warn that the files describe a standby cluster, which the lab runs without its upstream cluster."""
    draft.leave_out(at, "the upstream cluster is not part of the lab")
    draft.warn(
        at,
        "this is a standby cluster, but the lab runs it as if it had been promoted. To test both sites, use the "
        "site-with-standby-cluster preset",
    )


def take_synchronous_mode(draft: Draft, at: At, config: PatroniDynamicConfig) -> None:
    """Record the mode of a synchronous configuration, with its node count and strictness."""
    count = config.synchronous_node_count
    if config.is_quorum and count < 1:
        draft.warn(
            at,
            f"synchronous_node_count is {count}, so Patroni cannot form a quorum and may not fail over; the lab uses "
            "sync=off",
            about_sync=True,
        )
        take_sync(draft, at, "off")
    else:
        take_sync(draft, at, "quorum" if config.is_quorum else "on", count=count, strict=config.is_strict)

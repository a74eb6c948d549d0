"""Finds the replication slots that Patroni's files name for consumers outside the cluster, in any section."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from outlast._internal.deployment.formats.settings import FileSettings
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.places.as_written.production.observed import observed_slots
from outlast._internal.places.as_written.production.settings import server_settings
from outlast._internal.results.history.features import FeatureKind

_SECTIONS: Final = ("slots", "permanent_slots", "permanent_replication_slots")
_BUILT_IN_PLUGINS: Final = ("pgoutput", "test_decoding")
_VALID_NAME: Final = re.compile("[a-z0-9_]{1,63}")


@dataclass(frozen=True, slots=True)
class NamedSlot:
    """A replication slot that the files name.

    Attributes:
        database: The database of a logical slot, or "" for a physical slot.
        is_managed: Whether Patroni creates the slot. Otherwise, its consumer has done that in production.
        obstacle: Why a lab cannot test the slot, or "".
    """

    name: str
    database: str
    is_managed: bool
    obstacle: str

    @property
    def kind(self) -> FeatureKind:
        """The kind of feature that the slot is."""
        return FeatureKind.LOGICAL_SLOT if self.database else FeatureKind.PHYSICAL_SLOT


def named_slots(stack: Stack) -> list[NamedSlot]:
    """Return the slots in Patroni's files, and the logical slots that ``outlast collect`` saw."""
    slots = {slot.name: slot for slot in _stated_slots(stack)}
    for seen in observed_slots(stack):
        if seen.is_logical and seen.name not in slots:
            obstacle = _obstacle_to_creating(stack, seen.name)
            slots[seen.name] = NamedSlot(seen.name, seen.database or "postgres", False, obstacle)
    return list(slots.values())


def _stated_slots(stack: Stack) -> list[NamedSlot]:
    """Return the slots in the dynamic configuration and in each node's file, without the members' own."""
    patroni = Deployment.of(stack).patroni
    if not patroni.members:
        return []
    dynamic, files = patroni.dynamic, [member.settings for member in patroni.members.values()]
    members = {re.sub("[-.]", "_", settings["name"].text.lower()) for settings in files}
    slots: dict[str, NamedSlot] = {}
    for settings in (dynamic.stated, *files):
        # The first mention of a slot decides: Patroni's own section, or else the one that says the most.
        mentions = sorted(
            _mentions(settings), key=lambda mention: (mention[0] not in _SECTIONS, -len(mention[2]))
        )
        for key, name, options in mentions:
            if re.sub("[-.]", "_", name.lower()) in members or options.get("cluster_type") == "standby":
                continue
            is_logical = options.get("type", "logical" if "plugin" in options else "physical") == "logical"
            database = str(options.get("database") or "postgres") if is_logical else ""
            is_managed = settings is dynamic.stated and key in _SECTIONS and dynamic.uses_slots
            if is_managed:
                plugin = options.get("plugin")
                obstacle = f"the lab may lack {plugin}" if plugin and plugin not in _BUILT_IN_PLUGINS else ""
            else:
                obstacle = _obstacle_to_creating(stack, name)
            slots.setdefault(name, NamedSlot(name, database, is_managed, obstacle))
    return list(slots.values())


def _mentions(settings: FileSettings) -> Iterator[tuple[str, str, Mapping[str, Any]]]:
    """Yield the section's key, the name and the options of each slot."""
    for key, setting in settings.entries.items():
        if key.rpartition(".")[2] not in (*_SECTIONS, "ignore_slots"):
            continue
        if isinstance(setting.value, dict):
            for name, options in setting.value.items():
                if isinstance(options, dict | None):
                    yield key, str(name), options or {}
        elif isinstance(setting.value, list):
            for options in setting.value:
                if isinstance(options, dict) and options.get("name"):
                    yield key, str(options["name"]), options


def _obstacle_to_creating(stack: Stack, name: str) -> str:
    if not _VALID_NAME.fullmatch(name):
        return "PostgreSQL does not allow that name"
    servers = [host.server for host in stack.observed.hosts if host.server] if stack.observed else []
    if servers and all(slot.name != name for server in servers for slot in server.slots):
        return "your servers do not have it"
    has_extension = any(
        "pg_failover_slots" in setting.text for setting in server_settings(stack, "shared_preload_libraries")
    )
    if has_extension or any(setting.is_on for setting in server_settings(stack, "sync_replication_slots")):
        return "PostgreSQL copies it to the standbys only while its consumer runs"
    return ""

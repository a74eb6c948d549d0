"""Fits a preset's ports and zones to the members that were chosen with ``nodes``, ``dcs`` or ``services``."""

from __future__ import annotations

from dataclasses import replace
from itertools import cycle
from typing import Any, Final

from outlast.config.cluster import ClusterSpec
from outlast.config.document import Document
from outlast.config.validate import validate
from outlast.config.zones import link_ends

_GROUPS: Final = ("nodes", "dcs", "services")
_LAYOUT: Final = ("ports", "zones", "links", "prefer_zone")


def fitted(preset: Document, changed: Document) -> Document:
    """Return a changed preset whose own ports and zones name only its members. The user's are left to validation."""
    data: dict[str, Any] = dict(changed.data)
    if preset.data.keys().isdisjoint(_LAYOUT) or all(
        data.get(key) == preset.data.get(key) for key in _GROUPS
    ):
        return changed

    def is_from_preset(*path: str) -> bool:
        return changed.place(path).file == preset.place(()).file

    def keep(key: str, names: set[str]) -> None:
        if isinstance(data.get(key), dict):
            data[key] = {
                name: value
                for name, value in data[key].items()
                if name.partition("/")[0] in names or not is_from_preset(key, name)
            }

    spec = validate(
        ClusterSpec, replace(changed, data={key: data[key] for key in data if key not in _LAYOUT})
    )
    keep("ports", {member.name for member in spec.members()})
    if data.get("zones") and data["zones"] == preset.data.get("zones") and is_from_preset("zones"):
        data["zones"] = _zones(validate(ClusterSpec, preset), spec)
        keep("links", set(link_ends(data["zones"])))
    return replace(changed, data=data)


def _zones(preset: ClusterSpec, spec: ClusterSpec) -> dict[str, list[str]]:
    """Spread each kind of member over the zones in which the preset has that kind."""
    zones: dict[str, list[str]] = {zone: [] for zone in preset.zones}
    zone_of = {name: zone for zone, names in preset.zones.items() for name in names}
    for group in _GROUPS:
        before = {one.name: zone_of[one.name] for one in getattr(preset, group) if one.name in zone_of}
        names = [one.name for one in getattr(spec, group)]
        kept = before if before.keys() <= set(names) else {}
        next_zone = cycle(dict.fromkeys(before.values()))
        for name in names if before else ():
            zones[kept.get(name) or next(next_zone)].append(name)
    return {zone: names for zone, names in zones.items() if names}

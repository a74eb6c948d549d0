"""Zones, which are groups of cluster members that fail together, and the network links between zones."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from itertools import permutations
from typing import Annotated, Final

from pydantic import Field, PlainSerializer, PlainValidator
from pydantic.dataclasses import dataclass

from outlast._internal.base.config.document import did_you_mean, kind_of
from outlast._internal.base.config.fields import STRICT, DurationS, problem
from outlast._internal.base.errors import ConfigError

ZONE: Final = "zone:"
LINK: Final = "link:"
DELAY_S_MAX: Final = 0.2
"""The maximum one-way delay of a link, in seconds.

This allows for links between continents. With a longer delay, Outlast's probes could mistake the link for a
network partition.
"""

_KBIT: Final = {"k": 1, "m": 1000, "g": 1_000_000}
_RATE_KBIT_MAX: Final = 10_000_000

Zones = Mapping[str, tuple[str, ...]]
"""The names of members, by zone."""


def _percent(value: object) -> float:
    match = re.fullmatch(r"(\d{1,2}(?:\.\d{1,4})?) ?%", str(value))
    if match is None:
        raise ValueError(f"must be a percentage below 100, such as 0.1%, got {kind_of(value)}")
    return float(match[1])


def _kbit(value: object) -> int:
    match = re.fullmatch(r"(\d{1,9}(?:\.\d+)?) ?([kmg])bit", str(value).lower())
    kbit = round(float(match[1]) * _KBIT[match[2]]) if match else 0
    if not 1 <= kbit <= _RATE_KBIT_MAX:
        raise ValueError(f"must be a bandwidth from 1kbit to 10gbit, such as 100mbit, got {kind_of(value)}")
    return kbit


_Percent = Annotated[float, PlainValidator(_percent), PlainSerializer(lambda share: f"{share:g}%")]
_Kbit = Annotated[int, PlainValidator(_kbit), PlainSerializer(lambda kbit: f"{kbit}kbit")]


@dataclass(frozen=True, slots=True, kw_only=True, config=STRICT)
class LinkSpec:
    """The network conditions between two zones, in each direction. ``rate_kbit`` applies to each pair of hosts."""

    delay_s: DurationS = Field(default=0.0, validation_alias="delay", serialization_alias="delay")
    jitter_s: DurationS = Field(default=0.0, validation_alias="jitter", serialization_alias="jitter")
    loss_percent: _Percent | None = Field(default=None, validation_alias="loss", serialization_alias="loss")
    rate_kbit: _Kbit | None = Field(default=None, validation_alias="rate", serialization_alias="rate")

    def __post_init__(self) -> None:
        if self.delay_s + self.jitter_s > DELAY_S_MAX:
            raise problem(
                f"delay plus jitter must be at most {DELAY_S_MAX * 1000:g}ms",
                "delay" if self.delay_s > DELAY_S_MAX else "jitter",
                hint="a number without a unit means seconds; for longer delays, use the net_delay fault",
            )


def link_ends(zones: Zones) -> dict[str, tuple[str, str]]:
    """Map the link name of each pair of zones to those two zones. Both ``a-b`` and ``b-a`` are included."""
    return {"-".join(ends): ends for ends in permutations(zones, 2)}


def check_zones(zones: Zones, links: Mapping[str, LinkSpec], members: Sequence[str]) -> None:
    """Validate zones and links.

    Each zone must list known members, and a member can be in only one zone. Each link must join two zones and
    be defined only once.
    """
    placed: dict[str, str] = {}
    for zone, names in zones.items():
        if not names:
            raise problem("a zone needs at least one member", "zones", zone)
        for at, name in enumerate(names):
            if name not in members:
                raise problem(f"unknown member {name!r}", "zones", zone, at, hint=did_you_mean(name, members))
            if name in placed:
                raise problem(f"{name} is already in zone {placed[name]}", "zones", zone, at)
            placed[name] = zone
    ends = link_ends(zones)
    if len(ends) < len(zones) * (len(zones) - 1):
        raise problem("two links between these zones would have the same name", "zones", hint="rename a zone")
    for name in links:
        if name not in ends:
            hint = did_you_mean(name, list(ends)) if ends else "define two or more zones first"
            raise problem(f"{name!r} is not a pair of zones", "links", name, hint=hint)
        if (back := "-".join(reversed(ends[name]))) in links:
            raise problem(
                f"this link is already defined as {back}",
                "links",
                name,
                hint="a link applies in both directions",
            )


def zone_targets(zones: Zones) -> dict[str, tuple[str, ...]]:
    """Map each ``zone:a`` fault target to its zone, and each ``link:a-b`` target to its two zones."""
    return {
        **{f"{ZONE}{zone}": (zone,) for zone in zones},
        **{f"{LINK}{name}": ends for name, ends in link_ends(zones).items()},
    }


def zones_of(target: str, zones: Zones) -> tuple[str, ...]:
    """Return the zones in a fault target such as ``link:a-b``. Raises ConfigError if there is no such zone or link."""
    known = zone_targets(zones)
    if target not in known:
        hint = did_you_mean(target, list(known)) if known else "set zones, or use the preset three-zones"
        raise ConfigError(f"{target} does not exist in this cluster", hint=hint)
    return known[target]

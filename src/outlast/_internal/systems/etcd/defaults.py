"""etcd's default settings, and the settings that Outlast runs it with. Source: ``etcd --help`` of 3.5."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.interfaces.defaults import DefaultsTable, RenderedSettings
from outlast._internal.systems.etcd import section
from outlast._internal.systems.etcd.member import member_options
from outlast._internal.systems.etcd.section import ELECTION, HEARTBEAT, OPTIONS, etcd_options

ETCD: Final = DefaultsTable(
    "etcd",
    {
        # pre-vote is omitted because its default differs between etcd 3.4 and 3.5.
        **{name: default for name, (default, _) in OPTIONS.items() if name != "pre-vote"},
        "logger": "zap",
        "unsafe-no-fsync": "false",
        "GOGC": "100",
    },
    (
        "unsafe-no-fsync",
        "quota-backend-bytes",
        ELECTION,
        HEARTBEAT,
        "pre-vote",
        "initial-election-tick-advance",
    ),
)


def rendered_members(spec: ClusterSpec, members: int, environment: Mapping[str, str]) -> RenderedSettings:
    """Return the settings of an etcd cluster that has the given number of members."""
    stated = {*etcd_options(section.ETCD.of(spec)), "unsafe-no-fsync"}
    return RenderedSettings(ETCD, {**member_options(spec, members), **environment}, stated)


def rendered(spec: ClusterSpec, _major: int = 0) -> list[RenderedSettings]:
    """Return the settings of a standalone etcd cluster."""
    return [rendered_members(spec, len(spec.nodes), {})]

"""The section ``patroni`` of a cluster file, and Patroni's traits."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from pydantic import JsonValue

from outlast.config.sections import ClusterSection
from outlast.plugins.postgres.section import SERVER_TRAITS

PATRONI: Final[ClusterSection[Mapping[str, JsonValue]]] = ClusterSection(
    "patroni", dict, "merged into Patroni's configuration", annotation=Mapping[str, JsonValue]
)

TRAITS: Final = replace(
    SERVER_TRAITS,
    title="Patroni",
    dcs="etcd",
    builds=("postgres", "patroni"),
    has_standby_clusters=True,
    has_hostnames=True,
)

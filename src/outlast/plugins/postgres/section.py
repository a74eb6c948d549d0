"""The keys of a cluster file that every system with PostgreSQL servers shares, and the traits of such a system."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, Literal

from outlast.config.fields import Parameter, ParameterName
from outlast.config.sections import ClusterSection
from outlast.config.traits import SystemTraits

Dataset = Literal["healthcare", "shop", "ha-test"]

SERVER_TRAITS: Final = SystemTraits(node_prefix="pg-node", has_servers=True, builds=("postgres",))
"""What a manager of PostgreSQL servers starts from, with ``dataclasses.replace``."""

DATASET: Final[ClusterSection[Dataset | None]] = ClusterSection(
    "dataset",
    lambda: None,
    "schema made at bring-up: healthcare, shop or ha-test",
    annotation=Dataset | None,
    before="sample_rows",
)

PGBOUNCER_SECTION: Final[ClusterSection[Mapping[str, Parameter]]] = ClusterSection(
    "pgbouncer",
    dict,
    "pgbouncer.ini parameters, by name",
    annotation=Mapping[ParameterName, Parameter],
    before="environment",
)

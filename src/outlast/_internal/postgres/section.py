"""The sections of a cluster file that all systems with PostgreSQL servers share."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Final, Literal

from pydantic import Field

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.fields import Line, Parameter, ProgramSettings
from outlast._internal.base.config.sections import ClusterSection, settings_class

Dataset = Literal["healthcare", "shop", "ha-test"]


@settings_class
class PostgresqlSpec:
    """The PostgreSQL settings of every node. The ``pg_hba`` rules come before Outlast's general rules."""

    parameters: ProgramSettings = Field(
        default_factory=dict, description="postgresql.conf parameters, by name"
    )
    pg_hba: tuple[Line, ...] = Field(
        default=(), description="pg_hba.conf rules, placed before the rules that Outlast generates"
    )


POSTGRESQL: Final = ClusterSection(
    "postgresql",
    PostgresqlSpec,
    "PostgreSQL settings for all nodes",
    needs_servers=True,
    refusal="outlast._internal.postgres.servers.hba:refused_rules",
)


DATASET: Final[ClusterSection[Dataset | None]] = ClusterSection(
    "dataset",
    lambda: None,
    "sample dataset to load when the lab starts: healthcare, shop or ha-test",
    annotation=Dataset | None,
    before="sample_rows",
)


PGBOUNCER_SECTION: Final[ClusterSection[Mapping[str, Parameter]]] = ClusterSection(
    "pgbouncer",
    dict,
    "pgbouncer.ini parameters, by name",
    annotation=ProgramSettings,
    needs_servers=True,
    before="environment",
)


def with_parameters(spec: ClusterSpec, parameters: Mapping[str, Parameter]) -> ClusterSpec:
    """Return a copy of ``spec`` with these postgresql.conf parameters added. They override existing values."""
    servers = POSTGRESQL.of(spec)
    return POSTGRESQL.replace(spec, replace(servers, parameters={**servers.parameters, **parameters}))

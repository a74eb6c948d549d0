"""The sections of a cluster file that all systems with PostgreSQL servers share."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Annotated, Final, Literal

from pydantic import AfterValidator, BeforeValidator, Field

from outlast.config.builds import BuildPath
from outlast.config.cluster import ClusterSpec
from outlast.config.fields import Line, Parameter, ProgramSettings
from outlast.config.sections import ClusterSection, settings_class

Dataset = Literal["healthcare", "shop", "ha-test"]


@settings_class
class PostgresqlSpec:
    """The settings of every PostgreSQL server. The ``pg_hba`` rules come before those that Outlast generates."""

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
    refusal="outlast.plugins.postgres.servers.hba:refused_rules",
)


DATASET: Final[ClusterSection[Dataset | None]] = ClusterSection(
    "dataset",
    lambda: None,
    "sample dataset to load when the lab starts: healthcare, shop or ha-test",
    annotation=Dataset | None,
    before="sample_rows",
)

_EXTENSION_NAME: Final = r"\w[\w.-]{0,62}"


def _listed(value: object) -> object:
    values = [value] if isinstance(value, str) else value
    if isinstance(values, list) and "" in values:
        raise ValueError("must not be empty")
    return values


def _extension(name: str) -> str:
    if not re.fullmatch(_EXTENSION_NAME, name):
        raise ValueError("must be the name of an extension, or a list such as [pgcrypto, pg_trgm]")
    return name


_ONE_OR_MORE: Final = BeforeValidator(_listed, json_schema_input_type=str | list[str])

_DATA: Final[ClusterSection[tuple[str, ...]]] = ClusterSection(
    "data",
    tuple,
    "your own SQL files or pg_dump archives, loaded in order when the lab starts",
    annotation=Annotated[tuple[BuildPath, ...], _ONE_OR_MORE],
    needs_servers=True,
    before="sample_rows",
)

_EXTENSIONS: Final[ClusterSection[tuple[str, ...]]] = ClusterSection(
    "extensions",
    tuple,
    "select a PostgreSQL build that has these extensions; they are not created",
    annotation=Annotated[tuple[Annotated[str, AfterValidator(_extension)], ...], _ONE_OR_MORE],
    needs_servers=True,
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
    """Return a cluster whose servers also have these postgresql.conf parameters. They replace earlier values."""
    servers = POSTGRESQL.of(spec)
    return POSTGRESQL.replace(spec, replace(servers, parameters={**servers.parameters, **parameters}))

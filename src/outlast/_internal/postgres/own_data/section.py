"""The cluster keys ``data`` and ``extensions``: the user's own files, and the extensions that they need."""

from __future__ import annotations

import re
from typing import Annotated, Final

from pydantic import AfterValidator, BeforeValidator

from outlast._internal.base.config.builds import BuildPath
from outlast._internal.base.config.sections import ClusterSection

EXTENSION_NAME: Final = r"\w[\w.-]{0,62}"


def _listed(value: object) -> object:
    values = [value] if isinstance(value, str) else value
    if isinstance(values, list) and "" in values:
        raise ValueError("must not be empty")
    return values


def _extension(name: str) -> str:
    if not re.fullmatch(EXTENSION_NAME, name):
        raise ValueError("must be the name of an extension, or a list such as [pgcrypto, pg_trgm]")
    return name


_ONE_OR_MORE: Final = BeforeValidator(_listed, json_schema_input_type=str | list[str])
DATA: Final[ClusterSection[tuple[str, ...]]] = ClusterSection(
    "data",
    tuple,
    "your own SQL files or pg_dump archives, loaded in order when the lab starts",
    annotation=Annotated[tuple[BuildPath, ...], _ONE_OR_MORE],
    needs_servers=True,
    before="sample_rows",
)
EXTENSIONS: Final[ClusterSection[tuple[str, ...]]] = ClusterSection(
    "extensions",
    tuple,
    "select a PostgreSQL build that has these extensions; they are not created",
    annotation=Annotated[tuple[Annotated[str, AfterValidator(_extension)], ...], _ONE_OR_MORE],
    needs_servers=True,
    before="sample_rows",
)

"""Declares what the Pgpool-II system supports, such as its route and its virtual IP."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from outlast._internal.postgres.traits import SERVER_TRAITS

if TYPE_CHECKING:
    from outlast._internal.base.config.cluster import ClusterSpec


def _virtual_address(spec: ClusterSpec) -> str | None:
    from outlast._internal.systems.pgpool.section import (
        delegate_ip,  # imported lazily: the module imports pydantic
    )

    return delegate_ip(spec)


TRAITS: Final = replace(
    SERVER_TRAITS,
    routes=("pgpool",),
    builds=("postgres", "pgpool"),
    virtual_address=_virtual_address,
    notable_log_phrases=("waiting for finding a primary",),
)

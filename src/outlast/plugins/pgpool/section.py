"""The section ``pgpool`` of a cluster file, and Pgpool-II's traits."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from outlast.config.addressing import virtual_address
from outlast.config.cluster import ClusterSpec
from outlast.config.fields import Parameter
from outlast.config.sections import ClusterSection
from outlast.plugins.postgres.section import SERVER_TRAITS

PGPOOL: Final[ClusterSection[Mapping[str, Parameter]]] = ClusterSection(
    "pgpool", dict, "pgpool.conf parameters, by name", annotation=Mapping[str, Parameter]
)


def _delegate_ip(spec: ClusterSpec) -> str | None:
    """Return the address that the leader of several balancers holds for clients, or None with fewer than two."""
    if sum(service.kind == "pgpool" for service in spec.services) < 2:
        return None
    given = PGPOOL.of(spec).get("delegate_ip", PGPOOL.of(spec).get("delegate_IP"))
    return virtual_address(spec.subnet, given, spec.members(), ("pgpool", "delegate_ip"))


TRAITS: Final = replace(
    SERVER_TRAITS,
    routes=("pgpool",),
    builds=("postgres", "pgpool"),
    virtual_address=_delegate_ip,
)

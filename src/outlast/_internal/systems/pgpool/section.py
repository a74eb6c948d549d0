"""Declares the ``pgpool`` section of a cluster file."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast._internal.base.config.addressing import virtual_address
from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.fields import Parameter
from outlast._internal.base.config.sections import ClusterSection

PGPOOL: Final[ClusterSection[Mapping[str, Parameter]]] = ClusterSection(
    "pgpool", dict, "parameters to set in pgpool.conf", annotation=Mapping[str, Parameter]
)


def delegate_ip(spec: ClusterSpec) -> str | None:
    """Return the virtual IP that the leading Pgpool-II instance holds, or None with fewer than two instances."""
    if sum(service.kind == "pgpool" for service in spec.services) < 2:
        return None
    given = PGPOOL.of(spec).get("delegate_ip", PGPOOL.of(spec).get("delegate_IP"))
    return virtual_address(spec.subnet, given, spec.members(), ("pgpool", "delegate_ip"))

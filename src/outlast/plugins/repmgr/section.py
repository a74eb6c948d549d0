"""The section ``repmgr`` of a cluster file, and repmgr's traits."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from outlast.config.fields import Parameter, ParameterName
from outlast.config.sections import ClusterSection
from outlast.plugins.postgres.section import SERVER_TRAITS

REPMGR: Final[ClusterSection[Mapping[str, Parameter]]] = ClusterSection(
    "repmgr",
    dict,
    "repmgr.conf settings of failover, fencing and connections, by name",
    annotation=Mapping[ParameterName, Parameter],
)

TRAITS: Final = replace(SERVER_TRAITS, builds=("postgres", "repmgr"))

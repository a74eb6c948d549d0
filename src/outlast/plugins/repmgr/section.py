"""The section ``repmgr`` of a cluster file."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast.config.fields import Parameter, ParameterName
from outlast.config.sections import ClusterSection

REPMGR: Final[ClusterSection[Mapping[str, Parameter]]] = ClusterSection(
    "repmgr",
    dict,
    "repmgr.conf settings for failover, fencing and connections",
    annotation=Mapping[ParameterName, Parameter],
)

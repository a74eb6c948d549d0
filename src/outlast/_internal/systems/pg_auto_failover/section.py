"""The cluster file section for pg_auto_failover's monitor and keeper settings, and the upstream defaults.

Source: pg_auto_failover's documentation, "Configuring pg_auto_failover".
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast._internal.base.config.fields import Parameter
from outlast._internal.base.config.sections import ClusterSection
from outlast._internal.deployment.pg_autoctl_values import KEEPER_DEFAULTS as KEEPER_DEFAULTS
from outlast._internal.deployment.pg_autoctl_values import MONITOR_DEFAULTS as MONITOR_DEFAULTS

MONITOR_DATABASE: Final = "pg_auto_failover"
"""The database in which the monitor stores its state."""

PG_AUTO_FAILOVER: Final[ClusterSection[Mapping[str, Parameter]]] = ClusterSection(
    "pg_auto_failover",
    dict,
    "pg_auto_failover monitor and keeper settings, without their prefix",
    annotation=Mapping[str, Parameter],
)

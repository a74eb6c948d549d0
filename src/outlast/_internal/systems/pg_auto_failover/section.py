"""The cluster file section for pg_auto_failover's monitor and keeper settings, and the upstream defaults.

Source: pg_auto_failover's documentation, "Configuring pg_auto_failover".
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast._internal.base.config.fields import Parameter
from outlast._internal.base.config.sections import ClusterSection

MONITOR_DATABASE: Final = "pg_auto_failover"
"""The database in which the monitor stores its state."""

MONITOR_DEFAULTS: Final[Mapping[str, int]] = {
    "health_check_period": 5000,
    "health_check_timeout": 5000,
    "health_check_max_retries": 2,
    "health_check_retry_delay": 2000,
    "node_considered_unhealthy_timeout": 20000,
    "primary_demote_timeout": 30000,
    "startup_grace_period": 10000,
    "promote_wal_log_threshold": 16777216,
    "enable_sync_wal_log_threshold": 16777216,
}
"""The monitor's defaults. Durations are in milliseconds, and WAL thresholds are in bytes."""

KEEPER_DEFAULTS: Final[Mapping[str, int]] = {
    "network_partition_timeout": 20,
    "prepare_promotion_catchup": 30,
    "prepare_promotion_walreceiver": 5,
    "postgresql_restart_failure_timeout": 20,
    "postgresql_restart_failure_max_retries": 3,
}
"""The defaults of the keeper, the pg_autoctl process on each node. Durations are in seconds."""

PG_AUTO_FAILOVER: Final[ClusterSection[Mapping[str, Parameter]]] = ClusterSection(
    "pg_auto_failover",
    dict,
    "pg_auto_failover monitor and keeper settings, without their prefix",
    annotation=Mapping[str, Parameter],
)

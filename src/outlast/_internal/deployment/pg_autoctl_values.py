"""pg_auto_failover's default timeouts. Source: its documentation, "Configuring pg_auto_failover"."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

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

PRIORITY_DEFAULT: Final = 50


def time_to_detect_s(monitor: Mapping[str, int]) -> float:
    """Return how long a monitor with these settings takes to declare an unresponsive primary unhealthy.

    Two conditions must hold: the keeper has not reported for ``node_considered_unhealthy_timeout``, and the
    health check has failed with all of its retries.
    """
    retries = monitor["health_check_max_retries"]
    check_ms = (
        monitor["health_check_period"]
        + (retries + 1) * monitor["health_check_timeout"]
        + retries * monitor["health_check_retry_delay"]
    )
    return max(check_ms, monitor["node_considered_unhealthy_timeout"]) / 1000

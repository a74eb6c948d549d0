"""Adds the monitor's address, database and user to the exporter's configuration."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.monitoring.exporter.config import ExporterConfig, ExporterTarget
from outlast._internal.monitoring.system_monitoring import SystemMonitoring
from outlast._internal.postgres.servers.settings import POSTGRES_PORT
from outlast._internal.systems.pg_auto_failover.section import MONITOR_DATABASE
from outlast._internal.systems.pg_auto_failover.settings import MONITOR_USER, monitor


def _with_monitor(spec: ClusterSpec, config: ExporterConfig) -> ExporterConfig:
    service = monitor(spec)
    target = ExporterTarget(service.name, service.address, POSTGRES_PORT)
    return replace(config, monitor=target, monitor_database=MONITOR_DATABASE, monitor_user=MONITOR_USER)


MONITORING: Final = SystemMonitoring(exporter_config=_with_monitor)

"""Adds Pgpool-II's address to the exporter's configuration."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.monitoring.exporter.config import ExporterConfig, ExporterTarget
from outlast._internal.monitoring.system_monitoring import SystemMonitoring
from outlast._internal.systems.pgpool.settings import MAIN_PORT, balancers


def _with_balancer(spec: ClusterSpec, config: ExporterConfig) -> ExporterConfig:
    targets = (
        ExporterTarget(balancer.name, spec.virtual_address() or balancer.address, MAIN_PORT)
        for balancer in balancers(spec)
    )
    return replace(config, balancer=next(targets, None))


MONITORING: Final = SystemMonitoring(exporter_config=_with_balancer)

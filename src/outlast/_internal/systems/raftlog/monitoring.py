"""Adds raftlog's members to the targets of Prometheus and the exporter."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.monitoring.exporter.config import ExporterConfig, ExporterTarget
from outlast._internal.monitoring.prometheus import ScrapeJob
from outlast._internal.monitoring.system_monitoring import SystemMonitoring
from outlast._internal.systems.raftlog.settings import ADMIN_PORT


def _jobs(spec: ClusterSpec) -> list[ScrapeJob]:
    return [
        ScrapeJob("raftlog", {f"{node.address}:{ADMIN_PORT}": {"node": node.name} for node in spec.nodes})
    ]


def _with_members(spec: ClusterSpec, config: ExporterConfig) -> ExporterConfig:
    return replace(
        config, dcs=tuple(ExporterTarget(node.name, node.address, ADMIN_PORT) for node in spec.nodes)
    )


MONITORING: Final = SystemMonitoring(_jobs, _with_members)

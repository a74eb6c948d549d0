"""Adds etcd's members to the servers that Prometheus scrapes and that Outlast's metrics exporter samples."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.base.config.cluster import NodeSpec
from outlast._internal.monitoring.exporter.config import ExporterConfig, ExporterTarget
from outlast._internal.monitoring.prometheus import SLOW_SCRAPE_S, ScrapeJob
from outlast._internal.monitoring.system_monitoring import SystemMonitoring
from outlast._internal.systems.etcd.member import CLIENT_PORT

_ETCD_METRICS: Final = (
    "etcd_server_.*|etcd_disk_.*_(sum|count)|etcd_mvcc_db_.*|etcd_network_peer_sent_failures_total"
)


def members_job(members: Sequence[NodeSpec]) -> ScrapeJob:
    """Return the job that scrapes etcd's own metrics."""
    targets = {f"{member.address}:{CLIENT_PORT}": {"member": member.name} for member in members}
    return ScrapeJob("etcd", targets, SLOW_SCRAPE_S, _ETCD_METRICS)


def with_members(config: ExporterConfig, members: Sequence[NodeSpec]) -> ExporterConfig:
    """Return the exporter's configuration with these members as its consensus store."""
    return replace(
        config, dcs=tuple(ExporterTarget(member.name, member.address, CLIENT_PORT) for member in members)
    )


MONITORING: Final = SystemMonitoring(
    lambda spec: [members_job(spec.nodes)], lambda spec, config: with_members(config, spec.nodes)
)

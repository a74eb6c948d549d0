"""The scrape targets of Patroni and its etcd, for Prometheus and the exporter."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.monitoring.prometheus import ScrapeJob
from outlast._internal.monitoring.system_monitoring import SystemMonitoring
from outlast._internal.systems.etcd.monitoring import members_job, with_members
from outlast._internal.systems.patroni.settings import REST_PORT

PATRONI_SCRAPE_S: Final = 5
"""The scrape interval for Patroni, in seconds.

One Patroni process both serves the metrics and renews the leader key. Frequent scrapes could delay the renewal.
"""


def _jobs(spec: ClusterSpec) -> list[ScrapeJob]:
    managers = {f"{node.address}:{REST_PORT}": {"node": node.name} for node in spec.nodes}
    return [members_job(spec.dcs), ScrapeJob("patroni", managers, PATRONI_SCRAPE_S)]


MONITORING: Final = SystemMonitoring(_jobs, lambda spec, config: with_members(config, spec.dcs))

"""Derives a lab's Prometheus scrape jobs and its Alertmanager webhook from the cluster spec."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.former_name import program_name
from outlast._internal.lab.interfaces.programs import missing
from outlast._internal.monitoring import postgres_exporter
from outlast._internal.monitoring.exporter.config import PORT as EXPORTER_PORT
from outlast._internal.monitoring.prometheus import SLOW_SCRAPE_S, ScrapeJob
from outlast._internal.monitoring.system_monitoring import monitoring_of
from outlast._internal.postgres.routes.haproxy import STATS_PORT, has_metrics

_POSTGRES_METRICS: Final = "(outlast|holdfast)_pg_.*|pg_.*|postgres_exporter_.*|process_.*"
_HAPROXY_METRICS: Final = "haproxy_(server|backend)_.*"


def jobs(spec: ClusterSpec) -> list[ScrapeJob]:
    """Return the scrape jobs: the exporters, and the programs that serve their own metrics."""
    scraped = []
    addresses = [service.address for service in spec.services if service.kind == "exporter"][:1]
    for address in addresses:
        scraped.append(ScrapeJob(program_name(), {f"{address}:{EXPORTER_PORT}": {"lab": spec.name}}))
        if spec.traits.has_servers and missing(postgres_exporter.PROGRAM, image=spec.image) is None:
            targets = {
                f"{address}:{postgres_exporter.FIRST_PORT + number}": {"node": node.name}
                for number, node in enumerate(spec.nodes)
            }
            scraped.append(ScrapeJob("postgres", targets, SLOW_SCRAPE_S, _POSTGRES_METRICS))
    if has_metrics(spec.image):
        balancers = {
            f"{service.address}:{STATS_PORT}": {"balancer": service.name}
            for service in spec.services
            if service.kind == "haproxy"
        }
        if balancers:
            scraped.append(ScrapeJob("haproxy", balancers, keep=_HAPROXY_METRICS))
    return [*scraped, *monitoring_of(spec).jobs(spec)]


def receiver(spec: ClusterSpec) -> str | None:
    """Return the webhook URL to which Alertmanager sends every alert, or None if there is no exporter."""
    address = next((service.address for service in spec.services if service.kind == "exporter"), None)
    return f"http://{address}:{EXPORTER_PORT}/alerts" if address else None

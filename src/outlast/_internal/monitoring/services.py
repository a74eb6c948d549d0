"""The monitoring services of a lab: the exporter, Prometheus, Alertmanager and the dashboards."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, ServiceKind, ServiceSpec
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ClusterError, UnavailableError
from outlast._internal.base.files import last_lines
from outlast._internal.lab.hosts.base import Host
from outlast._internal.lab.interfaces import http
from outlast._internal.lab.interfaces.base import Cluster, Role
from outlast._internal.lab.interfaces.on_demand import on_demand
from outlast._internal.lab.interfaces.programs import missing
from outlast._internal.lab.interfaces.service import Service, with_kinds
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.monitoring import (
    alertmanager,
    dashboard_service,
    exporter_service,
    postgres_exporter,
    prometheus,
)
from outlast._internal.monitoring.exporter.alert_log import ALERTS_FILE, AlertLog
from outlast._internal.monitoring.grafana import program as grafana
from outlast._internal.monitoring.jobs import jobs, receiver

READY_TIMEOUT_S: Final = 20.0
LOOK_TIMEOUT_S: Final = 2.0
MONITORING_KINDS: Final = ("exporter", "prometheus", "alertmanager", "grafana")
"""The services that monitor a cluster and are not part of it."""
NEEDED: Final[tuple[ServiceKind, ...]] = ("exporter", "prometheus", "alertmanager")


class _HttpService(Service):
    """A service that is one program with an HTTP health check."""

    role = Role.EXPORTER
    page = ""
    path: str
    programs: tuple[str, ...] = ()

    def unavailable_reason(self, spec: ClusterSpec) -> str | None:
        """Return why the service cannot run: a program is missing, or the lab has TLS or a standby cluster."""
        if spec.tls or spec.standby_cluster:
            return f"monitoring is not supported with {'tls=on' if spec.tls else 'a standby cluster'}"
        return missing(*self.programs, image=spec.image)

    async def start(self, cluster: Cluster, service: ServiceSpec) -> None:
        """Start the program if it is not running, and wait until its health check passes."""
        host = cluster.lab.hosts[service.name]
        running = {process.name for process in await host.processes() if process.state != "Z"}
        await self.launch(cluster, host, running)
        try:
            await wait_for(
                lambda: self._trouble(cluster, service), READY_TIMEOUT_S, f"{service.name} to respond"
            )
        except ClusterError as error:
            log_end = last_lines(host.folder / next(iter(self.logs.values())))
            raise ClusterError(error.message + (f"\n{log_end}" if log_end else "")) from error

    async def launch(self, cluster: Cluster, host: Host, running: set[str]) -> None:
        """Start the service's programs, except those whose process names are in ``running``."""
        raise NotImplementedError

    async def is_healthy(self, cluster: Cluster, service: ServiceSpec) -> bool:
        """Return whether the health check passes."""
        return not await self._trouble(cluster, service)

    async def _trouble(self, cluster: Cluster, service: ServiceSpec) -> str:
        try:
            answer = await http.request(
                cluster.lab, (service.address, self.ports[""]), "GET", self.path, timeout_s=LOOK_TIMEOUT_S
            )
        except OSError as error:
            return f"it is unreachable ({error})"
        return "" if answer.status == 200 else f"it returned HTTP {answer.status}"


class ExporterService(_HttpService):
    """Outlast's exporter and, if it is installed, one postgres_exporter for each PostgreSQL server."""

    kind = "exporter"
    monitors = True
    ports: Mapping[str, int] = {"": exporter_service.PORT}
    processes: tuple[str, ...] = (exporter_service.PROCESS,)
    logs: Mapping[str, str] = {"exporter": exporter_service.LOG}
    path = "/healthz"
    page = "/metrics"

    def alert_reader(self, cluster: Cluster, service: ServiceSpec) -> Callable[[], list[Mapping[str, JSON]]]:
        """Return a function that lists the alerts that Alertmanager has sent to the exporter."""
        log = AlertLog(cluster.lab.hosts[service.name].folder / ALERTS_FILE)
        return lambda: [
            {
                "alert": event.name,
                "status": "firing" if event.is_firing else "resolved",
                "labels": dict(event.labels),
                "annotations": dict(event.annotations),
            }
            for event in log.events()
        ]

    async def launch(self, cluster: Cluster, host: Host, running: set[str]) -> None:
        """Start the exporters."""
        await exporter_service.start(cluster, host, running)
        for job in jobs(cluster.spec):
            if job.name != "postgres":
                continue
            for target in job.targets:
                if target.startswith(f"{host.address}:"):
                    unmet = partial(_not_listening, cluster, target)
                    await wait_for(
                        unmet, READY_TIMEOUT_S, f"{postgres_exporter.PROGRAM} to listen on {target}"
                    )


async def _not_listening(cluster: Cluster, target: str) -> str:
    address, _, port = target.rpartition(":")
    try:
        (await cluster.lab.dial(address, int(port), LOOK_TIMEOUT_S)).close()
    except OSError as error:
        return f"it does not accept connections ({error})"
    return ""


class PrometheusService(_HttpService):
    """Prometheus, with the built-in alerting rules."""

    kind = "prometheus"
    purpose = "metrics"
    monitors = True
    ports: Mapping[str, int] = {"": prometheus.PORT}
    processes: tuple[str, ...] = (prometheus.PROCESS,)
    logs: Mapping[str, str] = {"prometheus": prometheus.LOG}
    path = "/-/ready"
    programs = (prometheus.PROGRAM,)
    examinations = on_demand(".doctor:EXAMINATIONS")

    async def launch(self, cluster: Cluster, host: Host, running: set[str]) -> None:
        """Start Prometheus with the cluster's scrape jobs."""
        if prometheus.PROCESS not in running:
            manager = watcher(cluster.spec, "alertmanager")
            there = manager is not None and missing(alertmanager.PROGRAM, image=host.image) is None
            address = f"{manager.address}:{alertmanager.PORT}" if manager is not None and there else None
            await prometheus.start(host, prometheus.configuration(jobs(cluster.spec), address))


class AlertmanagerService(_HttpService):
    """Alertmanager, which sends every alert to the exporter."""

    kind = "alertmanager"
    purpose = "alerts"
    monitors = True
    ports: Mapping[str, int] = {"": alertmanager.PORT}
    processes: tuple[str, ...] = (alertmanager.PROCESS,)
    logs: Mapping[str, str] = {"alertmanager": alertmanager.LOG}
    path = "/-/ready"
    programs = (alertmanager.PROGRAM,)

    async def launch(self, cluster: Cluster, host: Host, running: set[str]) -> None:
        if alertmanager.PROCESS not in running:
            await alertmanager.start(host, alertmanager.configuration(receiver(cluster.spec)))


class GrafanaService(_HttpService):
    """The dashboards. Grafana serves them if it is installed, and otherwise Outlast's own page does."""

    kind = "grafana"
    purpose = "dashboards"
    ports: Mapping[str, int] = {"": grafana.PORT}
    processes: tuple[str, ...] = (grafana.PROGRAM,)
    logs: Mapping[str, str] = {"grafana": grafana.LOG}
    path = "/api/health"
    builds = (grafana.PROGRAM,)

    def illegal(self, spec: ClusterSpec) -> str | None:
        """Return why the user's own Grafana build (``bin.grafana``) would not run or would have no data, or None."""
        if self.kind not in spec.bin:
            return None
        try:
            grafana.find(spec)
        except UnavailableError as error:
            return f"{error.message}; {error.hint}"
        reason = self.unavailable_reason(spec) or dashboard_service.prometheus_absence(spec)
        return f"cannot use bin.{self.kind}: {reason}" if reason else None

    async def launch(self, cluster: Cluster, host: Host, running: set[str]) -> None:
        """Start Grafana, or Outlast's own dashboard page in its place."""
        if self.kind not in running:
            service = next(service for service in cluster.spec.services if service.name == host.name)
            await dashboard_service.start(cluster, host, partial(self._trouble, cluster, service))

    def page_line(self, cluster: Cluster, service: ServiceSpec, url: str) -> str:
        """Return the line that shows the URL, and whether Grafana or the built-in page serves it."""
        return f"dashboards: {url} ({dashboard_service.description(cluster.lab.hosts[service.name])})"


def watcher(spec: ClusterSpec, kind: str) -> ServiceSpec | None:
    """Return the first service of the given kind, or None if the spec has no such service."""
    return next((service for service in spec.services if service.kind == kind), None)


def with_monitoring(spec: ClusterSpec, *more: ServiceKind) -> ClusterSpec:
    """Return the spec with an exporter, Prometheus, Alertmanager and the services in ``more``, if it lacks them."""
    return with_kinds(spec, (*NEEDED, *more))

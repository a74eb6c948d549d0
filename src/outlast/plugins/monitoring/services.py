"""What watches a cluster from hosts of its lab: an exporter, Prometheus and Alertmanager, as services of its spec."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Final

from outlast.config.cluster import ClusterSpec, ServiceKind, ServiceSpec
from outlast.errors import ClusterError
from outlast.files import last_lines
from outlast.history.history import JSON
from outlast.hosts.base import Host
from outlast.plugins.monitoring import alertmanager, exporter_service, postgres_exporter, prometheus
from outlast.plugins.monitoring.exporter.alert_log import ALERTS_FILE, AlertLog
from outlast.plugins.monitoring.jobs import jobs, receiver
from outlast.systems import http
from outlast.systems.base import Cluster, Role
from outlast.systems.on_demand import on_demand
from outlast.systems.programs import missing
from outlast.systems.service import Service, with_kinds
from outlast.systems.wait import wait_for

READY_TIMEOUT_S: Final = 20.0
LOOK_TIMEOUT_S: Final = 2.0
MONITORING_KINDS: Final = ("exporter", "prometheus", "alertmanager", "grafana")
"""Services that watch a cluster and are not part of it."""
NEEDED: Final[tuple[ServiceKind, ...]] = ("exporter", "prometheus", "alertmanager")


class _HttpService(Service):
    """One program that says over HTTP whether it serves."""

    role = Role.EXPORTER
    page = ""
    path: str
    programs: tuple[str, ...] = ()

    def unavailable_reason(self, spec: ClusterSpec) -> str | None:
        """Needs its programs, and one cluster that allows plaintext."""
        if spec.tls or spec.standby_cluster:
            return f"monitoring does not work with {'tls=on' if spec.tls else 'a standby cluster'}"
        return missing(*self.programs, image=spec.image)

    async def start(self, cluster: Cluster, service: ServiceSpec) -> None:
        """Start the program when it does not run, and wait until it answers."""
        host = cluster.lab.hosts[service.name]
        running = {process.name for process in await host.processes() if process.state != "Z"}
        await self.launch(cluster, host, running)
        try:
            await wait_for(
                lambda: self._trouble(cluster, service), READY_TIMEOUT_S, f"{service.name} to answer"
            )
        except ClusterError as error:
            log_end = last_lines(host.folder / next(iter(self.logs.values())))
            raise ClusterError(error.message + (f"\n{log_end}" if log_end else "")) from error

    async def launch(self, cluster: Cluster, host: Host, running: set[str]) -> None:
        """Start what does not run on the host. running: names of the processes there."""
        raise NotImplementedError

    async def is_healthy(self, cluster: Cluster, service: ServiceSpec) -> bool:
        """Return whether it answers."""
        return not await self._trouble(cluster, service)

    async def _trouble(self, cluster: Cluster, service: ServiceSpec) -> str:
        try:
            answer = await http.request(
                cluster.lab, (service.address, self.ports[""]), "GET", self.path, timeout_s=LOOK_TIMEOUT_S
            )
        except OSError as error:
            return f"it does not answer ({error})"
        return "" if answer.status == 200 else f"it says {answer.status}"


class ExporterService(_HttpService):
    """Our exporter and, where it is installed, one of Debian's for each PostgreSQL server."""

    kind = "exporter"
    monitors = True
    ports: Mapping[str, int] = {"": exporter_service.PORT}
    processes: tuple[str, ...] = (exporter_service.PROCESS,)
    logs: Mapping[str, str] = {"exporter": exporter_service.LOG}
    path = "/healthz"
    page = "/metrics"

    def alert_reader(self, cluster: Cluster, service: ServiceSpec) -> Callable[[], list[Mapping[str, JSON]]]:
        """Return the reader of the alerts that Alertmanager has sent to the exporter."""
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
            for target in job.targets if job.name == "postgres" else ():
                if target.startswith(f"{host.address}:"):
                    unmet = partial(_not_listening, cluster, target)
                    await wait_for(
                        unmet, READY_TIMEOUT_S, f"{postgres_exporter.PROGRAM} to listen at {target}"
                    )


async def _not_listening(cluster: Cluster, target: str) -> str:
    address, _, port = target.rpartition(":")
    try:
        (await cluster.lab.dial(address, int(port), LOOK_TIMEOUT_S)).close()
    except OSError as error:
        return f"it accepts no connection ({error})"
    return ""


class PrometheusService(_HttpService):
    """Prometheus, with our alerting rules."""

    kind = "prometheus"
    monitors = True
    ports: Mapping[str, int] = {"": prometheus.PORT}
    processes: tuple[str, ...] = (prometheus.PROCESS,)
    logs: Mapping[str, str] = {"prometheus": prometheus.LOG}
    path = "/-/ready"
    programs = (prometheus.PROGRAM,)
    examinations = on_demand(".doctor:EXAMINATIONS")

    async def launch(self, cluster: Cluster, host: Host, running: set[str]) -> None:
        """Start Prometheus; it asks what the spec has."""
        if prometheus.PROCESS not in running:
            manager = watcher(cluster.spec, "alertmanager")
            there = manager is not None and missing(alertmanager.PROGRAM, image=host.image) is None
            address = f"{manager.address}:{alertmanager.PORT}" if manager is not None and there else None
            await prometheus.start(host, prometheus.configuration(jobs(cluster.spec), address))


class AlertmanagerService(_HttpService):
    """Alertmanager: tells the exporter, and whom the person wants told."""

    kind = "alertmanager"
    monitors = True
    ports: Mapping[str, int] = {"": alertmanager.PORT}
    processes: tuple[str, ...] = (alertmanager.PROCESS,)
    logs: Mapping[str, str] = {"alertmanager": alertmanager.LOG}
    path = "/-/ready"
    programs = (alertmanager.PROGRAM,)

    async def launch(self, cluster: Cluster, host: Host, running: set[str]) -> None:
        """Start Alertmanager."""
        if alertmanager.PROCESS not in running:
            await alertmanager.start(host, alertmanager.configuration(receiver(cluster.spec)))


class GrafanaService(_HttpService):
    """Never started: there is no package of it to rest on. Its dashboards are written for a person's own."""

    kind = "grafana"
    ports: Mapping[str, int] = {"": 3000}
    processes: tuple[str, ...] = ()
    logs: Mapping[str, str] = {}
    path = "/"

    def unavailable_reason(self, spec: ClusterSpec) -> str | None:
        """Say where the dashboards are."""
        return "Grafana is not run here; its dashboards are: outlast dashboards FOLDER"


def watcher(spec: ClusterSpec, kind: str) -> ServiceSpec | None:
    """Return the first service of a kind, None when there is none."""
    return next((service for service in spec.services if service.kind == kind), None)


def with_monitoring(spec: ClusterSpec, *more: ServiceKind) -> ClusterSpec:
    """Return a specification that has an exporter, Prometheus, Alertmanager and more; those it has stay as they are."""
    return with_kinds(spec, (*NEEDED, *more))

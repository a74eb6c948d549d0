"""Starts the dashboard server: Grafana if it is available, and otherwise the built-in page."""

from __future__ import annotations

import json
import signal
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import wall_ms
from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import ClusterError, HostError, UnavailableError
from outlast._internal.base.files import last_lines
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.agent import exit_watch
from outlast._internal.lab.hosts.base import Host, Program
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.programs import missing
from outlast._internal.lab.interfaces.service import SERVICES
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.monitoring import prometheus
from outlast._internal.monitoring.grafana import program as grafana
from outlast._internal.monitoring.grafana.catalogue import DASHBOARDS, json_path
from outlast._internal.monitoring.grafana.export import dashboard_json
from outlast._internal.monitoring.grafana.model import Dashboard
from outlast._internal.monitoring.page import config
from outlast._internal.postgres.servers.seed import POSTGRES_UID

START_TIMEOUT_S: Final = 90.0
"""The time that Grafana has to start, in seconds. Its first start runs several hundred database migrations."""

STOP_TIMEOUT_S: Final = 10.0
POLL_S: Final = 0.2

Probe = Callable[[], Awaitable[str]]
"""A function that probes the dashboard server. It returns "" if the port responds, and otherwise the reason."""


def prometheus_absence(spec: ClusterSpec) -> str | None:
    """Return why the lab has no Prometheus and what to do about it; None if it has one."""
    if all(service.kind != "prometheus" for service in spec.services):
        return "This lab has no Prometheus. Start it again with --with monitoring."
    if missing(prometheus.PROGRAM, image=spec.image) is None:
        return None
    where = f" in the image {spec.image}" if spec.image else ""
    return f"Prometheus is not installed{where}. Install it (apt-get install prometheus) and start the lab again."


def description(host: Host) -> str:
    """Return a description of the dashboard server, which is Grafana or the built-in page."""
    if not (host.folder / config.FILE).exists():
        return "Grafana; see outlast credentials for the login"
    return f"built-in page; {config.PageConfig.load(host.folder / config.FILE).reason}"


async def start(cluster: Cluster, host: Host, probe: Probe) -> None:
    """Start Grafana or the built-in page. Raises ClusterError if a Grafana that the user specified does not start."""
    spec = cluster.spec
    if prometheus_absence(spec):
        reason = "no data is available without Prometheus"
    else:
        try:
            if await _start_grafana(cluster, host, probe):
                (host.folder / config.FILE).unlink(missing_ok=True)
                return
            reason = "Grafana is not installed"
        except UnavailableError as error:
            if grafana.PROGRAM in spec.bin:
                raise
            reason = error.message
        except (ClusterError, HostError) as error:
            if grafana.PROGRAM in spec.bin:
                log_end = last_lines(host.folder / grafana.LOG)
                raise ClusterError(
                    f"cannot start Grafana from {spec.bin[grafana.PROGRAM]}: {error.message}\n{log_end}".strip(),
                    hint="fix this installation, or remove --bin grafana to use the built-in dashboard page",
                ) from error
            await _log(host, f"cannot start Grafana: {error.message}")
            reason = f"Grafana failed to start, see outlast logs {host.name}"
    path = await host.put(config.FILE, page_config(spec, cluster.lab.name, host.address, reason).to_json())
    argv = ["outlast._internal.monitoring.page.server:main", str(path)]
    await host.spawn(Program(grafana.PROGRAM, argv, grafana.LOG, uid=POSTGRES_UID, module=True))


def page_config(spec: ClusterSpec, lab: str, address: str, reason: str) -> config.PageConfig:
    """Return the configuration of a cluster's built-in page."""
    absence, used = prometheus_absence(spec), _dashboards_for(spec)
    unused = [board for board in DASHBOARDS if board not in used]
    return config.PageConfig(
        address=address,
        port=grafana.PORT,
        lab=lab,
        prometheus=None if absence else _prometheus_address(spec),
        no_prometheus=absence or "",
        reason=reason,
        dashboards=[json.loads(dashboard_json(board.file)) for board in (*used, *unused)],
        unused=[board.uid for board in unused],
        started_ms=wall_ms(),
    )


async def _start_grafana(cluster: Cluster, host: Host, probe: Probe) -> bool:
    """Start Grafana and wait until it answers. Return False if it is not installed."""
    spec = cluster.spec
    if (install := grafana.find(spec)) is None:
        return False
    url = f"http://{_prometheus_address(spec)}"
    process = await grafana.start(host, install, cluster.lab.folder, url, _dashboards_for(spec)[0].file)
    # a Grafana exit must not abort the lab, because the caller may fall back to the built-in page
    exit_watch.unwatch(host, grafana.PROGRAM)
    status: int | None = None

    async def starting() -> str:
        nonlocal status
        try:
            status = await process.wait(POLL_S)
        except TimeoutError:
            return await probe()
        return ""

    try:
        await wait_for(starting, START_TIMEOUT_S, "Grafana to start")
    except ClusterError:
        await host.signal(signal.SIGKILL, pids=[process.pid])  # kill Grafana so that it releases the port
        await process.wait(scaled(STOP_TIMEOUT_S))
        raise
    if status is not None:
        raise ClusterError(f"the process exited with status {status}")
    return True


async def _log(host: Host, line: str) -> None:
    log = host.folder / grafana.LOG
    await host.put(grafana.LOG, (log.read_bytes() if log.exists() else b"") + f"{line}\n".encode())


def _prometheus_address(spec: ClusterSpec) -> str:
    return next(
        f"{service.address}:{prometheus.PORT}" for service in spec.services if service.kind == "prometheus"
    )


def _dashboards_for(spec: ClusterSpec) -> list[Dashboard]:
    """Return the dashboards to offer for this cluster: those of its system first, then the general ones."""
    kinds = {service.kind for service in spec.services}
    general = [
        board
        for board in DASHBOARDS
        if board.system != spec.system
        and json_path(board.file).is_relative_to(Path(__file__).parent)
        and (board.system in kinds or board.system not in SERVICES)
    ]
    return [*(board for board in DASHBOARDS if board.system == spec.system), *general]

"""Start, probe and find the processes and logs of any member, whether it belongs to the system or is a service."""

from __future__ import annotations

import asyncio
import contextlib
import signal
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from outlast.config.cluster import ClusterSpec, ServiceSpec
from outlast.errors import ClusterError, OutlastError, UnavailableError
from outlast.hosts.base import Lab
from outlast.systems._sealed_hosts import SHUTDOWN_S, HasSealedHosts
from outlast.systems.base import (
    Cluster,
    ClusterView,
    HasLogs,
    Killable,
    NodeView,
    Progress,
    Role,
    _SkippedStep,
)
from outlast.systems.registry import system
from outlast.systems.service import SERVICES, Refreshable, Service
from outlast.systems.wait import wait_for

PORTS_TRIED: Final = 100
STOP_TIMEOUT_S: Final = 20.0
HEALTHY_TIMEOUT_S: Final = 60.0


@dataclass(frozen=True, slots=True)
class BalancerView:
    """A balancer as ``status`` prints it. Ports: published on 127.0.0.1, None for what it has not."""

    name: str
    address: str
    port: int | None
    pcp_port: int | None
    rest_port: int | None
    healthy: bool


def find_service(kind: str) -> Service | None:
    """Return the kind of service of that name; None for one that a system runs itself."""
    found = SERVICES.get(kind)
    return found if found is not None and found.owner is None else None


def absence_reason(spec: ClusterSpec, service: ServiceSpec) -> str | None:
    """Return why a cluster comes up without one of its services, or None if the service runs."""
    kind = SERVICES.get(service.kind)
    owner = "another version of Outlast" if kind is None else kind.owner
    if kind is None or owner not in (None, spec.system):
        return f"{service.kind} is only available with {owner}"
    return kind.unavailable_reason(spec)


def published_ports(spec: ClusterSpec) -> dict[str, int]:
    """Return all that a cluster publishes, by NAME or NAME/PURPOSE: the port on the member's own host."""
    ports = dict(system(spec.system).ports(spec))
    for service in spec.services:
        kind = find_service(service.kind)
        ports |= _ports(service, kind) if kind is not None else {}
    return ports


def _ports(service: ServiceSpec, kind: Service) -> dict[str, int]:
    return {f"{service.name}/{purpose}".rstrip("/"): port for purpose, port in kind.ports.items()}


def service_of(cluster: Cluster, name: str) -> tuple[ServiceSpec, Service] | None:
    """Return the service of that name with its kind; None for what is none, or belongs to the system itself."""
    for service in cluster.spec.services:
        if service.name == name and (kind := find_service(service.kind)) is not None:
            return service, kind
    return None


async def start_services(cluster: Cluster, progress: Progress) -> None:
    """Give each service of the spec its host, start it and publish its ports; one that can't run here is left out.

    Raises ClusterError when one does not start, UnavailableError when a port is in use.
    """
    # One after another: a service may lead through an earlier one.
    for service in cluster.spec.services:
        if reason := absence_reason(cluster.spec, service):
            progress(_SkippedStep(f"skipping {service.name}: {reason}"))
            continue
        if (kind := find_service(service.kind)) is None:
            continue
        progress(f"starting {service.name}")
        lab = cluster.lab
        await lab.add_host(service.name, service.address)
        await kind.start(cluster, service)
        for name, port in _ports(service, kind).items():
            await _publish(lab, name, service, port, cluster.spec.ports.get(name))


async def _publish(lab: Lab, name: str, service: ServiceSpec, port: int, pinned: int | None) -> None:
    """Publish a service's port where the spec pins it, or else at a free one: for a page, the next to its own."""
    if pinned is None and SERVICES[service.kind].page is not None:
        for usual in range(port, port + PORTS_TRIED):
            with contextlib.suppress(UnavailableError):
                await lab.publish(name, service.address, port, usual)
                return
    await lab.publish(name, service.address, port, pinned)


async def refresh_services(cluster: Cluster) -> None:
    """Tell the services which nodes there are, after one was added or removed. Raises ClusterError."""
    for service in cluster.spec.services:
        host = cluster.lab.hosts.get(service.name)
        kind: object = find_service(service.kind)
        if host is not None and host.is_on and isinstance(kind, Refreshable):
            await kind.refresh(cluster, service)


async def start_member(cluster: Cluster, name: str) -> None:
    """Start what belongs on a member's host and does not run there; the host is on."""
    entry = service_of(cluster, name)
    if entry is None:
        await cluster.start_node(name)
    else:
        service, kind = entry
        await kind.start(cluster, service)


async def _start_on_request(cluster: Cluster, name: str) -> None:
    """Start a member because the user asks for that, even if the cluster itself has stopped it."""
    await (
        cluster.start_services(name) if isinstance(cluster, HasSealedHosts) else start_member(cluster, name)
    )


async def restart_member(cluster: Cluster, name: str) -> None:
    """End all that runs on a member's host in order, start it again, and wait until it is healthy.

    For services, and for members of a system that hold no rows. Raises ClusterError when it does not come back.
    """
    host = cluster.lab.hosts[name]

    async def running() -> list[int]:
        pids_by_process = [
            await process_ids(cluster, name, process) for process in process_names(cluster, name)
        ]
        return [pid for pids in pids_by_process for pid in pids]

    async def runs() -> str:
        return f"processes still running: {len(left)}" if (left := await running()) else ""

    if isinstance(cluster, HasSealedHosts):
        await cluster.stop_services(name, SHUTDOWN_S)
    await host.signal(signal.SIGTERM, pids=await running())
    try:
        await wait_for(runs, STOP_TIMEOUT_S, f"{name} to exit")
    except ClusterError:
        await host.signal(signal.SIGKILL, pids=await running())
        await wait_for(runs, STOP_TIMEOUT_S, f"{name} to exit")
    await _start_on_request(cluster, name)

    async def ill() -> str:
        shown = (await with_services(cluster)).node(name)
        return "" if shown.healthy else f"its state is {shown.state}"

    await wait_for(ill, HEALTHY_TIMEOUT_S, f"{name} to become healthy")


def process_names(cluster: Cluster, name: str) -> tuple[str, ...]:
    """Return the processes of a member that can be told apart."""
    entry = service_of(cluster, name)
    if entry is not None:
        return entry[1].processes
    return cluster.process_names(name) if isinstance(cluster, Killable) else ()


async def process_ids(cluster: Cluster, name: str, process: str) -> list[int]:
    """Return the pids of a process of a member, in its host's namespace; [] when it does not run."""
    if service_of(cluster, name) is not None:
        running = await cluster.lab.hosts[name].processes()
        return [info.pid for info in running if info.name == process and info.state != "Z"]
    return await cluster.process_ids(name, process) if isinstance(cluster, Killable) else []


def log_files(cluster: Cluster, name: str) -> Mapping[str, Path]:
    """Return a member's logs by name; {} for one that has none."""
    entry = service_of(cluster, name)
    host = cluster.lab.hosts.get(name)
    if host is None:
        return {}
    if all(member.name != name for member in cluster.spec.members()):  # the clients' host
        return {path.stem: path for path in sorted(host.folder.glob("log/*.log"))}
    if entry is not None:
        return {log: host.folder / path for log, path in entry[1].logs.items()}
    return cluster.log_files(name) if isinstance(cluster, HasLogs) else {}


async def with_services(cluster: Cluster) -> ClusterView:
    """Return what the cluster shows now, its services among the nodes."""
    view, services = await asyncio.gather(cluster.view(), service_views(cluster))
    return replace(view, nodes=(*view.nodes, *services))


async def service_views(cluster: Cluster) -> tuple[NodeView, ...]:
    """Return what each service that has a host shows now, all asked at once."""

    async def look(service: ServiceSpec, kind: Service) -> NodeView:
        healthy = await is_healthy(cluster, service, kind)
        published = cluster.lab.published.get(service.name)
        return NodeView(
            service.name,
            kind.role,
            service.address,
            kind.ports.get("", 0),
            published.port if published else None,
            "running" if healthy else "unreachable",
            healthy,
        )

    members = [
        service_of(cluster, service.name)
        for service in cluster.spec.services
        if service.name in cluster.lab.hosts
    ]
    return tuple(await asyncio.gather(*(look(*member) for member in members if member is not None)))


async def is_healthy(cluster: Cluster, service: ServiceSpec, kind: Service) -> bool:
    """Return whether a service serves; one whose host is off or fails us does not."""
    try:
        return cluster.lab.hosts[service.name].is_on and await kind.is_healthy(cluster, service)
    except (OutlastError, OSError, TimeoutError):
        return False


def balancer_views(cluster: Cluster, view: ClusterView) -> tuple[BalancerView, ...]:
    """Return the balancers among the nodes of what with_services saw."""
    published = {name: port.port for name, port in cluster.lab.published.items()}
    return tuple(
        BalancerView(
            node.name,
            node.address,
            published.get(node.name),
            published.get(f"{node.name}/pcp"),
            published.get(f"{node.name}/rest"),
            node.healthy,
        )
        for node in view.nodes
        if node.role is Role.BALANCER
    )


def watcher_addresses(cluster: Cluster) -> list[str]:
    """Return a line for each service with a page that the user can open."""
    lines = []
    for service in cluster.spec.services:
        port = cluster.lab.published.get(service.name)
        if port is not None and (path := SERVICES[service.kind].page) is not None:
            lines.append(
                SERVICES[service.kind].page_line(cluster, service, f"http://127.0.0.1:{port.port}{path}")
            )
    return lines

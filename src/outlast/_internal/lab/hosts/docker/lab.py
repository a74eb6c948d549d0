"""Creates, reopens and destroys a lab of Docker containers.

Each of the lab's Docker objects is labelled with the lab's directory, which is created first and removed
last. If Outlast is killed, its leftovers can therefore be found from either the directory or the labels.
"""

from __future__ import annotations

import asyncio
import ipaddress
import os
from pathlib import Path
from typing import TYPE_CHECKING, Final

from outlast._internal.lab.hosts import abilities, disks, outside_network, throttle
from outlast._internal.lab.hosts.agent import memory
from outlast._internal.lab.hosts.agent.clocks import HostClock
from outlast._internal.lab.hosts.agent.lab import AgentLab, remove_tree, saved_lab
from outlast._internal.lab.hosts.agent.messages import GATE_SOCKET, INIT_SOCKET, WIRES_SOCKET
from outlast._internal.lab.hosts.agent.net import AgentNet
from outlast._internal.lab.hosts.base import Ability, PublishedPort
from outlast._internal.lab.hosts.docker import container, firewall, network
from outlast._internal.lab.hosts.docker.container import ContainerPlan
from outlast._internal.lab.hosts.docker.daemon import address, ask, choose, require_daemon
from outlast._internal.lab.hosts.docker.health import PUBLISHED
from outlast._internal.lab.hosts.docker.host import DockerHost
from outlast._internal.lab.hosts.docker.image import image_id, machine_image
from outlast._internal.lab.hosts.docker.process_one import LAB, hold, starting

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from outlast._internal.lab.hosts.runtimes import LabPlan

STARTED: Final = "started"
"""A marker file in the lab's directory, which is created once the lab's agent has started."""


def _ports_text(ports: Mapping[str, Mapping[int, int]]) -> str:
    """Encode the hosts' published ports as space-separated HOST:MACHINE_PORT:CONTAINER_PORT entries."""
    return " ".join(f"{host}:{port}:{own}" for host, pinned in ports.items() for own, port in pinned.items())


def _ports_of(host: str, text: str) -> dict[int, int]:
    """Decode one host's entries from ``_ports_text`` into a mapping from container port to machine port."""
    words = (word.split(":") for word in text.split())
    return {int(own): int(port) for name, port, own in words if name == host}


class DockerLab(AgentLab[DockerHost]):
    """A lab of Docker containers. Use ``create`` to start one and ``open`` to reopen it."""

    runtime = "docker"

    def __init__(self, folder: Path, subnet: ipaddress.IPv4Network, made_from: dict[str, str]) -> None:
        super().__init__(folder, subnet)
        self._made_from = made_from
        self._line: int | None = None
        self.net = AgentNet(folder, self._hosts)

    @classmethod
    async def create(cls, folder: Path, plan: LabPlan) -> DockerLab:
        """Create a lab in ``folder``, which must not exist. See ``lab.hosts.runtimes.Runtime``."""
        require_daemon()
        image = image_id(plan.image) if plan.image else await machine_image()
        subnet = ipaddress.IPv4Network(plan.subnet)
        network_name = plan.network if plan.network != "outlast" else f"outlast-{folder.name}"
        folder.mkdir(mode=0o700)
        for name in plan.shared:
            (folder / name).mkdir(mode=0o700)
        lab = cls(
            folder,
            subnet,
            {
                "daemon": address(),
                "image": image,
                **{f"container:{host}": name for host, name in plan.container_names.items()},
                "image_name": plan.image or "",
                "network": network_name,
                "shared": "/".join(plan.shared),
                "ports": _ports_text(plan.ports),
            },
        )
        lab._record(lambda saved: saved.update({"made_from": lab._made_from}))
        try:
            if plan.disks_for:
                await disks.share_mounts(folder / "hosts")
                await disks.make_all(folder, plan.disks_for)
            for name in plan.clocks_for:
                HostClock.make(folder / "hosts" / name)
            await lab._launch()
            # Wait for every start to finish, even after a failure or cancellation. A container that is still
            # being created would be missed by the cleanup.
            starts = asyncio.gather(
                *map(lab._start_early, plan.hosts, plan.hosts.values(), strict=True), return_exceptions=True
            )
            try:
                await asyncio.shield(starts)
            finally:
                failures = [failure for failure in await starts if failure is not None]
            if failures:
                raise failures[0]
            if first := next(iter(plan.hosts.items()), None):
                await firewall.require_traffic(lab, *first)
        except BaseException:
            await asyncio.shield(lab.destroy())
            raise
        return lab

    @classmethod
    def open(cls, folder: Path) -> DockerLab:
        """Open an existing lab. Raises HostError if ``folder`` does not contain one."""
        lab = cls.remains(folder)
        saved = saved_lab(folder)
        hosts = [host["name"] for host in saved["hosts"]]
        lab.restore(saved, frozenset(name for name in hosts if container.answers(folder / "hosts" / name)))
        return lab

    @classmethod
    def remains(cls, folder: Path) -> DockerLab:
        """Return a handle that can destroy the lab, without contacting its hosts."""
        saved = saved_lab(folder)
        choose(saved["made_from"]["daemon"])
        return cls(folder, ipaddress.IPv4Network(saved["subnet"]), saved["made_from"])

    def lacks(self, ability: Ability) -> str | None:
        """Return the reason why the lab's hosts lack an ability, or None if they have it."""
        return abilities.lacks(ability)

    @property
    def is_running(self) -> bool:
        """Whether the agent in the lab's own container is running."""
        return container.answers(self.folder)

    @property
    def is_orphan(self) -> bool:
        """Whether the lab started and has since stopped, as happens when the process that created it dies.

        This is never true for a *released* lab, which is meant to outlive that process.
        """
        return not self.is_released and (self.folder / STARTED).exists() and not self.is_running

    async def preload(self, modules: Sequence[str]) -> None:
        """Do nothing: containers have no common parent process from which to inherit imported modules."""

    async def add_host(self, name: str, address: str, *, power: bool = True) -> DockerHost:
        """Create a host, and note its gateway, which the host gives up before it runs a user's program."""
        host = await super().add_host(name, address, power=power)
        outside_network.note_gateway(host.folder, network.gateway(self.subnet))
        return host

    async def remove_host(self, name: str) -> None:
        """Power a host off, release its published ports, and delete its container and files."""
        plan = self._hosts[name].plan
        await super().remove_host(name)
        if (own := await container.find(plan)) is not None:
            await container.remove(own)

    async def publish(self, name: str, address: str, target_port: int, port: int | None) -> PublishedPort:
        """Forward a port on 127.0.0.1 to ``address:target_port``, and add it to the container's health check."""
        host = next(host for host in self._hosts.values() if host.address == address)
        if port is not None and host.plan.ports.get(target_port) == port:
            published = self._keep_published(PublishedPort(name, port, address, target_port))
        else:
            published = await super().publish(name, address, target_port, port)
        ports = sorted(
            {published.target_port for published in self.published.values() if published.address == address}
        )
        await host.put(PUBLISHED, "".join(f"{port}\n" for port in ports).encode())
        return published

    async def destroy(self) -> None:
        """Remove the lab's containers, then its network, then its directory. Safe to repeat."""
        # Lift the I/O limits first, because a process that is blocked on a slow disk cannot be killed.
        throttle.end_all(self.folder)
        await asyncio.gather(*(host.discard() for host in self._hosts.values()))
        if self._line is not None:
            os.close(self._line)
            self._line = None
        await asyncio.to_thread(memory.free_all, self.folder)
        wanted = container.of_lab(self.folder)
        containers = await ask(
            "listing containers", lambda daemon: daemon.containers(all=True, filters=wanted)
        )
        await container.remove(*(each["Id"] for each in containers))
        await network.leave(self.folder, self._made_from["network"])
        await asyncio.to_thread(disks.remove, self.folder)
        await asyncio.to_thread(remove_tree, self.folder)

    async def leftovers(self) -> list[str]:
        """Return a description of each of the lab's Docker objects that still exists."""
        wanted = container.of_lab(self.folder)
        containers = await ask(
            "listing containers", lambda daemon: daemon.containers(all=True, filters=wanted)
        )
        name = self._made_from["network"]
        volumes = await ask("listing volumes", lambda daemon: daemon.volumes(filters=wanted))
        return [
            *(f"container {each['Names'][0].lstrip('/')}" for each in containers),
            *([f"network {name}"] if await network.is_left(self.folder, name) else []),
            *(f"volume {each['Name']}" for each in volumes["Volumes"] or ()),
        ]

    def _host(self, name: str, address: str, *, is_on: bool) -> DockerHost:
        shared = tuple(self.folder / part for part in self._made_from["shared"].split("/") if part)
        return DockerHost(self._plan(name, address, self.folder / "hosts" / name, shared), name, is_on=is_on)

    def _plan(
        self, name: str, address: str, folder: Path, writable: tuple[Path, ...] = (), role: str = ""
    ) -> ContainerPlan:
        return ContainerPlan(
            name=f"outlast-{name}" if role else self._made_from.get(f"container:{name}", name),
            hostname=name,
            address=address,
            network=self._made_from["network"],
            image=self._made_from["image"],
            folder=folder,
            writable=writable,
            labels=container.labels(self.folder),
            role=role,
            has_own_files=bool(self._made_from.get("image_name")),
            ports=_ports_of(name, self._made_from["ports"]),
            followed=(folder / "hosts",) if role and (folder / disks.FOLDER).exists() else (),
        )

    async def _start_early(self, name: str, address: str) -> None:
        """Start a host's container before the host is added to the lab.

        Starting containers takes most of a lab's startup time, so they are all started in parallel.
        """
        host = self._host(name, address, is_on=False)
        host.folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        await host.start_container()

    async def _launch(self) -> None:
        """Create the network and start the lab's own container, which takes the highest free address."""
        last = await network.join(self.folder, self._made_from["network"], self.subnet)
        own = self._plan(self.name, last, self.folder, role=LAB)
        with starting(self.folder):
            await container.start(own)
            # This connection keeps the lab's container alive. Detached from its socket object, the descriptor
            # stays open until ``destroy`` closes it or this process exits.
            self._line = hold(self.folder / INIT_SOCKET).detach()
        for other in (WIRES_SOCKET, GATE_SOCKET):
            await self._wait_for_socket(other)
        (self.folder / STARTED).touch()

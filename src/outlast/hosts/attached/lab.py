"""A lab that we did not make: a folder that says what was attached. Removing it touches nothing of the cluster."""

from __future__ import annotations

import asyncio
import json
import socket
from collections.abc import Sequence
from pathlib import Path
from typing import NoReturn

from outlast.errors import UnavailableError
from outlast.files import write_atomic
from outlast.hosts.agent.host import AgentHost
from outlast.hosts.agent.lab import STATE_NAME, remove_tree, saved_lab
from outlast.hosts.agent.net import AgentNet
from outlast.hosts.attached.host import OutsideHost
from outlast.hosts.base import Ability, Completed, Program, PublishedPort


class AttachedLab:
    """See outlast.hosts.runtimes.OwnLab. What would need an agent over there is refused."""

    runtime = "attached"
    is_running = True
    is_released = True
    is_orphan = False

    def __init__(self, folder: Path, nodes: Sequence[str]) -> None:
        self.folder = folder
        self.name = folder.name
        self.published: dict[str, PublishedPort] = {}
        self.ports_if_free: frozenset[str] = frozenset()
        self.hosts: dict[str, AgentHost] = {name: OutsideHost(folder, name, "") for name in nodes}
        self.net = AgentNet(folder, self.hosts)

    @classmethod
    def create(cls, folder: Path, nodes: Sequence[str]) -> AttachedLab:
        """Write down that there are these nodes; a folder that is there is written anew."""
        folder.mkdir(mode=0o700, exist_ok=True)
        saved = {
            "runtime": cls.runtime,
            "subnet": "",
            "hosts": [{"name": name, "address": ""} for name in nodes],
            "published": [],
            "released": True,
        }
        write_atomic(folder / STATE_NAME, json.dumps(saved))
        return cls(folder, nodes)

    @classmethod
    def open(cls, folder: Path) -> AttachedLab:
        """Find a lab again. Raises HostError when folder holds none."""
        return cls(folder, [host["name"] for host in saved_lab(folder)["hosts"]])

    def lacks(self, ability: Ability) -> str | None:
        """Return why its hosts can't have something."""
        return f"{self.name} is an attached cluster, so Outlast cannot control the {ability} of its machines"

    async def dial(self, address: str, port: int, timeout_s: float) -> socket.socket:
        """Return a non-blocking TCP connection, made from this machine. Raises OSError."""
        sock = await asyncio.to_thread(socket.create_connection, (address, port), timeout_s)
        sock.setblocking(False)
        return sock

    async def add_host(self, name: str, address: str, *, power: bool = True) -> AgentHost:
        """Raise UnavailableError."""
        self._refuse()

    async def remove_host(self, name: str) -> None:
        """Raise UnavailableError."""
        self._refuse()

    async def run(self, program: Program, *, timeout_s: float, stdin: bytes = b"") -> Completed:
        """Raise UnavailableError."""
        self._refuse()

    async def publish(self, name: str, address: str, target_port: int, port: int | None) -> PublishedPort:
        """Raise UnavailableError."""
        self._refuse()

    async def preload(self, modules: Sequence[str]) -> None:
        """Do nothing: no process of ours could import for its hosts."""

    async def release(self) -> None:
        """Do nothing: it is nobody's child."""

    async def leftovers(self) -> list[str]:
        """Return what is left of it: nothing was made."""
        return []

    async def destroy(self) -> None:
        """Forget it."""
        await asyncio.to_thread(remove_tree, self.folder)

    def _refuse(self) -> NoReturn:
        raise UnavailableError(
            f"{self.name} is an attached cluster, so Outlast cannot add or change its hosts"
        )

"""The lab of an attached cluster, which is only a directory that records the cluster's nodes.

Removing the lab does not affect the cluster.
"""

from __future__ import annotations

import asyncio
import json
import socket
from collections.abc import Sequence
from pathlib import Path
from typing import NoReturn

from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.files import write_atomic
from outlast._internal.lab.hosts.agent.host import AgentHost
from outlast._internal.lab.hosts.agent.lab import STATE_NAME, remove_tree, saved_lab
from outlast._internal.lab.hosts.agent.net import AgentNet
from outlast._internal.lab.hosts.attached.host import OutsideHost
from outlast._internal.lab.hosts.base import Ability, Completed, Program, PublishedPort


class AttachedLab:
    """A stand-in lab for an attached cluster. Implements ``lab.hosts.runtimes.OwnLab``.

    Outlast does not control the machines of an attached cluster. Operations that would need such control, like
    adding a host, raise UnavailableError.
    """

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
        """Record the cluster's nodes in ``folder``, replacing any existing record."""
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
        """Open an existing lab. Raises HostError if ``folder`` does not contain one."""
        return cls(folder, [host["name"] for host in saved_lab(folder)["hosts"]])

    def lacks(self, ability: Ability) -> str | None:
        """Return why Outlast cannot use ``ability`` on these hosts. On an attached cluster, no ability is available."""
        return f"{self.name} is an attached cluster, so Outlast cannot control the {ability} of its machines"

    async def dial(self, address: str, port: int, timeout_s: float) -> socket.socket:
        """Open a non-blocking TCP connection directly from this machine. Raises OSError."""
        sock = await asyncio.to_thread(socket.create_connection, (address, port), timeout_s)
        sock.setblocking(False)
        return sock

    async def add_host(self, name: str, address: str, *, power: bool = True) -> AgentHost:
        self._refuse()

    async def remove_host(self, name: str) -> None:
        self._refuse()

    async def run(self, program: Program, *, timeout_s: float, stdin: bytes = b"") -> Completed:
        self._refuse()

    async def publish(self, name: str, address: str, target_port: int, port: int | None) -> PublishedPort:
        self._refuse()

    async def preload(self, modules: Sequence[str]) -> None:
        """Do nothing: an attached lab has no init process in which to import modules."""

    async def release(self) -> None:
        """Do nothing: an attached cluster already outlives this process."""

    async def leftovers(self) -> list[str]:
        """Return an empty list: Outlast created nothing but the lab's directory."""
        return []

    async def destroy(self) -> None:
        """Delete the lab's directory. The cluster itself is not affected."""
        await asyncio.to_thread(remove_tree, self.folder)

    def _refuse(self) -> NoReturn:
        raise UnavailableError(
            f"{self.name} is an attached cluster, so Outlast cannot add or change its hosts"
        )

"""Controls a host in a namespace lab."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from pathlib import Path

from outlast._internal.base.errors import HostError
from outlast._internal.lab.hosts.agent.host import AgentHost
from outlast._internal.lab.hosts.agent.messages import INIT_SOCKET, WIRES_SOCKET
from outlast._internal.lab.hosts.agent.programs import Programs
from outlast._internal.lab.hosts.agent.request_client import ask
from outlast._internal.lab.hosts.base import Program
from outlast._internal.lab.hosts.disks import OPTIONS, TIMEOUT_S, LoopDisk
from outlast._internal.lab.hosts.netns.lab_files import init_pid


class NetnsDisk(LoopDisk):
    """A disk that must also be remounted inside the lab, because the lab has its own mount namespace."""

    @property
    def _init(self) -> int | None:
        return init_pid(self._lab_folder)

    async def _mount_in_lab(self, device: str) -> None:
        argv = ["mount", "-t", "ext4", "-o", OPTIONS, device, str(self._place)]
        done = await Programs(self._lab_folder, self._lab_folder.name).run(
            Program("mount", argv, "mount.log"), timeout_s=TIMEOUT_S
        )
        if done.code != 0:
            raise HostError(f"cannot mount the disk of {self._place.name}: {done.stderr.strip()}")


class NetnsHost(AgentHost):
    """A host that consists of Linux namespaces, an init process and a veth link to the lab's bridge."""

    def __init__(self, lab_folder: Path, name: str, address: str, prefix: int, *, is_on: bool) -> None:
        super().__init__(lab_folder, name, address, is_on=is_on)
        self._prefix = prefix

    @property
    def disk(self) -> NetnsDisk | None:
        """The dedicated disk that holds the host's files, or None if they are on the machine's disk."""
        disk = NetnsDisk(self.lab_folder, self.name)
        return disk if disk.exists else None

    async def power_on(self) -> None:
        """Create the host's namespaces and init process, and connect it to the bridge."""
        reply = await ask(
            self.lab_folder / INIT_SOCKET, {"op": "host_on", "name": self.name, "folder": str(self.folder)}
        )
        await ask(
            self.lab_folder / WIRES_SOCKET,
            {
                "op": "attach",
                "host": self.name,
                "pid": reply["pid"],
                "address": f"{self.address}/{self._prefix}",
            },
        )
        self._is_on = True

    async def power_off(self) -> None:
        """Disconnect the host and then kill it, so that no peer sees the kernel close the host's connections."""
        await self.plug(False)
        with contextlib.nullcontext() if self.disk is None else self.disk.at_full_speed():
            await ask(self.lab_folder / INIT_SOCKET, {"op": "host_off", "name": self.name})
        self._is_on = False

    async def preload(self, modules: Sequence[str]) -> None:
        """Import modules in the host's init process, so that Python functions started later inherit the imports."""
        await ask(self.folder / INIT_SOCKET, {"op": "preload", "modules": list(modules)})

    async def plug(self, plugged: bool) -> None:
        """Set the host's bridge port up or down. While the port is down, the host sees that it has no carrier."""
        reply = await ask(self.lab_folder / WIRES_SOCKET, {"op": "link", "host": self.name, "up": plugged})
        if plugged and not reply["found"]:
            raise HostError(
                f"cannot reconnect the network link of {self.name}: the host is powered off or still starting"
            )

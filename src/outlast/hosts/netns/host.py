"""A host of a namespace lab, seen from the tool."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from pathlib import Path

from outlast.errors import HostError
from outlast.hosts.agent.host import AgentHost
from outlast.hosts.agent.messages import INIT_SOCKET, WIRES_SOCKET
from outlast.hosts.agent.programs import Programs
from outlast.hosts.agent.request_client import ask
from outlast.hosts.base import Program
from outlast.hosts.disks import OPTIONS, TIMEOUT_S, LoopDisk
from outlast.hosts.netns.lab_files import init_pid


class NetnsDisk(LoopDisk):
    """A disk in a lab that has a mount namespace of its own."""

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
    """One host: its init's socket, its cable, its folder."""

    def __init__(self, lab_folder: Path, name: str, address: str, prefix: int, *, is_on: bool) -> None:
        super().__init__(lab_folder, name, address, is_on=is_on)
        self._prefix = prefix

    @property
    def disk(self) -> NetnsDisk | None:
        """The disk that holds its files, None when that is the machine's."""
        disk = NetnsDisk(self.lab_folder, self.name)
        return disk if disk.exists else None

    async def power_on(self) -> None:
        """Make the host's namespaces and init, and plug in its cable."""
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
        """Cut the cable first, so that no peer hears the kernel close the host's connections; then kill."""
        await self.plug(False)
        with contextlib.nullcontext() if self.disk is None else self.disk.at_full_speed():
            await ask(self.lab_folder / INIT_SOCKET, {"op": "host_off", "name": self.name})
        self._is_on = False

    async def _preload(self, modules: Sequence[str]) -> None:
        """Import modules in the host's init, for the functions that it starts later."""
        await ask(self.folder / INIT_SOCKET, {"op": "preload", "modules": list(modules)})

    async def plug(self, plugged: bool) -> None:
        """Plug the cable in, or pull it, at the bridge's side: the host itself sees its link go."""
        reply = await ask(self.lab_folder / WIRES_SOCKET, {"op": "link", "host": self.name, "up": plugged})
        if plugged and not reply["found"]:
            raise HostError(
                f"cannot reconnect the network link of {self.name}: the host is powered off or still starting"
            )

"""A host that is a container, seen from the tool."""

from __future__ import annotations

import asyncio
import contextlib
import shutil
import signal
from pathlib import Path

from outlast.errors import HostError
from outlast.hosts.agent.host import AgentHost
from outlast.hosts.agent.messages import INIT_SOCKET, WIRES_SOCKET, Message
from outlast.hosts.agent.request_client import ask as ask_agent
from outlast.hosts.disks import LoopDisk
from outlast.hosts.docker import container
from outlast.hosts.docker.container import ContainerPlan
from outlast.pace import scaled


class ContainerDisk(LoopDisk):
    """A disk that is mounted on the machine, at the folder that its container binds at each start."""

    @property
    def _init(self) -> int | None:
        return container.agent_pid(self._place)


class DockerHost(AgentHost):
    """One container: started, killed, and cut off from within its own network."""

    def __init__(self, plan: ContainerPlan, name: str, *, is_on: bool) -> None:
        super().__init__(plan.folder.parent.parent, name, plan.address, is_on=is_on)
        self.plan = plan
        self.image = plan.image if plan.has_own_files else None

    @property
    def disk(self) -> ContainerDisk | None:
        """The disk that holds its files, None when that is the machine's."""
        disk = ContainerDisk(self.lab_folder, self.name)
        return disk if disk.exists else None

    async def power_on(self) -> None:
        """Start the container, made anew when somebody has removed it, tie it to its lab and plug in its cable."""
        await container.start(self.plan)
        if self.disk is not None:
            self.disk.renew_pace()  # each start makes a new control group
        await ask_agent(self.lab_folder / INIT_SOCKET, {"op": "tie", "host": self.name})
        wired: Message = {"op": "attach", "host": self.name, "address": self.address}
        await ask_agent(self.lab_folder / WIRES_SOCKET, wired)
        self._is_on = True

    async def power_off(self) -> None:
        """Cut the cable first, so that no peer hears the kernel close the host's connections; then kill."""
        await self.plug(False)
        with contextlib.nullcontext() if self.disk is None else self.disk.at_full_speed():
            await container.kill(self.plan)
        self._is_on = False

    async def discard(self) -> None:
        """Kill its programs and delete their folders, as far as possible, before its container is removed.

        Unmounting a container's root syncs the file system below it (ovl_sync_fs), which would first write all of
        these files to disk.
        """
        with contextlib.suppress(HostError, OSError):
            async with asyncio.timeout(scaled(1.0)):  # somebody may have paused the container
                await self.signal(signal.SIGKILL, pids=[1], tree=True)
            for folder in filter(Path.is_dir, list(self.folder.iterdir())):
                await asyncio.to_thread(shutil.rmtree, folder, True)

    async def plug(self, plugged: bool) -> None:
        """Plug the cable in, or pull it, by the packet filter of the host's own network."""
        wanted: Message = {"op": "link", "address": self.address, "up": plugged}
        reply = await ask_agent(self.lab_folder / WIRES_SOCKET, wanted)
        if plugged and not reply["found"]:
            raise HostError(
                f"cannot reconnect the network link of {self.name}: the host is powered off or still starting"
            )

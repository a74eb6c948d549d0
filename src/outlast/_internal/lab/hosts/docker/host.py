"""Controls a host that runs as a Docker container."""

from __future__ import annotations

import asyncio
import contextlib
import shutil
import signal
from pathlib import Path

from outlast._internal.base.errors import HostError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.agent.host import AgentHost
from outlast._internal.lab.hosts.agent.messages import INIT_SOCKET, WIRES_SOCKET, Message
from outlast._internal.lab.hosts.agent.request_client import ask as ask_agent
from outlast._internal.lab.hosts.disks import LoopDisk
from outlast._internal.lab.hosts.docker import container
from outlast._internal.lab.hosts.docker.container import ContainerPlan
from outlast._internal.lab.hosts.docker.process_one import starting


class ContainerDisk(LoopDisk):
    """A host's disk. It is mounted on the machine, in a directory that the container bind-mounts at each start."""

    @property
    def _init(self) -> int | None:
        return container.agent_pid(self._place)


class DockerHost(AgentHost):
    """A host that runs as a container. Its link is disconnected from inside its own network namespace."""

    def __init__(self, plan: ContainerPlan, name: str, *, is_on: bool) -> None:
        super().__init__(plan.folder.parent.parent, name, plan.address, is_on=is_on)
        self.plan = plan
        self.image = plan.image if plan.has_own_files else None

    @property
    def disk(self) -> ContainerDisk | None:
        """The dedicated disk that holds the host's files, or None if they are on the machine's disk."""
        disk = ContainerDisk(self.lab_folder, self.name)
        return disk if disk.exists else None

    async def start_container(self) -> None:
        """Start the container and tie its lifetime to the lab's. It is recreated if it has been removed."""
        with starting(self.folder):
            await container.start(self.plan)
            await ask_agent(self.lab_folder / INIT_SOCKET, {"op": "tie", "host": self.name})

    async def power_on(self) -> None:
        """Start the container, and apply the active network rules to it."""
        await self.start_container()
        if self.disk is not None:
            self.disk.renew_pace()  # reapply the I/O limits, because each start creates a new control group
        wired: Message = {"op": "attach", "host": self.name, "address": self.address}
        await ask_agent(self.lab_folder / WIRES_SOCKET, wired)
        self._is_on = True

    async def power_off(self) -> None:
        """Disconnect the host and then kill it, so that no peer sees the kernel close the host's connections."""
        await self.plug(False)
        with contextlib.nullcontext() if self.disk is None else self.disk.at_full_speed():
            await container.kill(self.plan)
        self._is_on = False

    async def discard(self) -> None:
        """Kill the host's programs and delete its subdirectories, ignoring errors, before the container is removed.

        Unmounting a container's root syncs the underlying file system (ovl_sync_fs), which would otherwise
        write all of these files to disk first.
        """
        with contextlib.suppress(HostError, OSError):
            async with asyncio.timeout(scaled(1.0)):  # a paused container would never reply
                await self.signal(signal.SIGKILL, pids=[1], tree=True)
            for folder in filter(Path.is_dir, list(self.folder.iterdir())):
                await asyncio.to_thread(shutil.rmtree, folder, True)

    async def plug(self, plugged: bool) -> None:
        """Connect or disconnect the network link, using the packet filter in the host's own network namespace."""
        wanted: Message = {"op": "link", "address": self.address, "up": plugged}
        reply = await ask_agent(self.lab_folder / WIRES_SOCKET, wanted)
        if plugged and not reply["found"]:
            raise HostError(
                f"cannot reconnect the network link of {self.name}: the host is powered off or still starting"
            )

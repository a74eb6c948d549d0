"""The base class for lab hosts that are controlled through an agent, a process that runs inside the host.

The subclass for each runtime (network namespaces or Docker) adds control of power, network link and disk.
"""

from __future__ import annotations

import signal as signals
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import HostError
from outlast._internal.lab.hosts.agent import exit_watch, memory
from outlast._internal.lab.hosts.agent.clocks import HostClock
from outlast._internal.lab.hosts.agent.memory import HostMemory
from outlast._internal.lab.hosts.agent.programs import HostProcess, Programs
from outlast._internal.lab.hosts.base import Disk, Program

_ENDING: Final = (signals.SIGTERM, signals.SIGINT, signals.SIGQUIT, signals.SIGKILL)


class AgentHost(Programs):
    """A host whose agent listens on a socket in the host's directory.

    Code that runs inside a host uses this class directly, without a subclass. Its ``power_on``, ``power_off`` and
    ``plug`` methods then raise HostError.
    """

    image: str | None = None

    def __init__(self, lab_folder: Path, name: str, address: str, *, is_on: bool = True) -> None:
        super().__init__(lab_folder / "hosts" / name, name)
        self.address = address
        self.lab_folder = lab_folder
        self._is_on = is_on

    @property
    def disk(self) -> Disk | None:
        """The dedicated disk that holds the host's files, or None if they are on the machine's disk."""
        return None

    @property
    def memory(self) -> HostMemory | None:
        """The controller of memory limits for the host's programs, or None if limits are unsupported."""
        return HostMemory(self.lab_folder, self) if memory.unavailable() is None else None

    @property
    def clock(self) -> HostClock | None:
        """The host's own wall clock, or None if its programs use the machine's clock."""
        clock = HostClock(self.folder)
        return clock if clock.exists else None

    @property
    def is_on(self) -> bool:
        """Whether the host is on, as last recorded by this object. The host itself is not queried."""
        return self._is_on

    async def spawn(self, program: Program) -> HostProcess:
        """Start a program that outlives this process.

        Inside ``exit_watch.watching()``, as during a lab's startup, an unexpected exit of the program is an
        error.
        """
        process = await super().spawn(program)
        exit_watch.watch(
            exit_watch.WatchedProgram(self, program.name, process.pid, self.folder / program.log)
        )
        return process

    async def signal(
        self,
        number: signals.Signals,
        *,
        name: str | None = None,
        pids: Sequence[int] = (),
        tree: bool = False,
    ) -> list[int]:
        """Signal processes by program name or pid, and return the pids that received the signal."""
        if number in _ENDING:
            exit_watch.unwatch(self, name, pids)
        return await super().signal(number, name=name, pids=pids, tree=tree)

    async def power_on(self) -> None:
        """Power the host on with the same files and address as before. This starts no programs."""
        raise self._no_switch()

    async def power_off(self) -> None:
        """Disconnect the host, kill all its processes at once, and wait until they are gone."""
        raise self._no_switch()

    async def plug(self, plugged: bool) -> None:
        """Connect or disconnect the host's network link. While it is disconnected, packets are silently dropped."""
        raise self._no_switch()

    def _no_switch(self) -> HostError:
        return HostError(
            f"cannot change the power state or network link of {self.name} from inside that host"
        )

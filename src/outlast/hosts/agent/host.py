"""A host as its agent shows it; a runtime adds its power switch, its cable and its disk."""

from __future__ import annotations

import signal as signals
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from outlast.errors import HostError
from outlast.hosts.agent import exit_watch, memory
from outlast.hosts.agent.clocks import HostClock
from outlast.hosts.agent.memory import HostMemory
from outlast.hosts.agent.programs import HostProcess, Programs
from outlast.hosts.base import Disk, Program

_ENDING: Final = (signals.SIGTERM, signals.SIGINT, signals.SIGQUIT, signals.SIGKILL)


class AgentHost(Programs):
    """One host whose agent serves in its folder. By itself it is what a program on the host sees of it."""

    image: str | None = None

    def __init__(self, lab_folder: Path, name: str, address: str, *, is_on: bool = True) -> None:
        super().__init__(lab_folder / "hosts" / name, name)
        self.address = address
        self.lab_folder = lab_folder
        self._is_on = is_on

    @property
    def disk(self) -> Disk | None:
        """The disk that holds its files, None when that is the machine's."""
        return None

    @property
    def memory(self) -> HostMemory | None:
        """What gives some of its programs a limit of memory, None where nothing can."""
        return HostMemory(self.lab_folder, self) if memory.unavailable() is None else None

    @property
    def clock(self) -> HostClock | None:
        """The wall clock that its programs follow, None when that is the machine's."""
        clock = HostClock(self.folder)
        return clock if clock.exists else None

    @property
    def is_on(self) -> bool:
        """Whether power_on was the last of the two to succeed."""
        return self._is_on

    async def spawn(self, program: Program) -> HostProcess:
        """Start a program that outlives the tool. During a bring-up, its exit is an error."""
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
        """Send a signal by program name or pid; returns the pids that took it."""
        if number in _ENDING:
            exit_watch.unwatch(self, name, pids)
        return await super().signal(number, name=name, pids=pids, tree=tree)

    async def power_on(self) -> None:
        """Start the host again, with its files and address; no program runs."""
        raise self._no_switch()

    async def power_off(self) -> None:
        """Cut the cable, then end everything on the host at once; returns when all of it is gone."""
        raise self._no_switch()

    async def plug(self, plugged: bool) -> None:
        """Plug the cable in, or pull it: packets vanish, and no process hears of it."""
        raise self._no_switch()

    def _no_switch(self) -> HostError:
        return HostError(
            f"cannot change the power state or network link of {self.name} from inside that host"
        )

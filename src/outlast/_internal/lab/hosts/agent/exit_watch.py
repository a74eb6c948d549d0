"""Detects the unexpected exit of a program that must keep running.

Inside ``watching()``, every program that a host spawns is watched, including those spawned by child tasks. The watch on
a program ends when Outlast signals the program to terminate. The watch also ends when Outlast spawns another program
with the same name on the same host. Outside ``watching()``, nothing is watched.
"""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterator
from contextvars import ContextVar
from dataclasses import dataclass
from pathlib import Path

from outlast._internal.lab.hosts.agent.messages import INIT_SOCKET
from outlast._internal.lab.hosts.agent.request_client import ask
from outlast._internal.lab.hosts.base import Host


@dataclass(frozen=True, slots=True)
class WatchedProgram:
    """A running program.

    Attributes:
        pid: The process id in the host's pid namespace.
        log: The file that receives the program's output.
    """

    host: Host
    name: str
    pid: int
    log: Path


class ExitWatch:
    """Tracks the programs that must keep running, and detects when one of them exits."""

    def __init__(self) -> None:
        self.programs: dict[tuple[str, str], WatchedProgram] = {}
        """The watched programs, keyed by host name and program name."""

    async def first_exit(self) -> tuple[WatchedProgram, int] | None:
        """Return a watched program that has exited and its exit status, or None. Hosts that are off are skipped.

        Raises HostError if the agent of a host that should be on has died.
        """
        for host in {program.host.name: program.host for program in self.programs.values()}.values():
            if not host.is_on:
                continue
            exits = (await ask(host.folder / INIT_SOCKET, {"op": "exits"}))["exits"]
            running = {
                program.pid: program for program in self.programs.values() if program.host.name == host.name
            }
            for pid, status in exits if isinstance(exits, list) else ():
                if pid in running:
                    return running[pid], status
        return None


_CURRENT: ContextVar[ExitWatch | None] = ContextVar("exit_watch", default=None)


@contextlib.contextmanager
def watching() -> Iterator[ExitWatch]:
    """Watch the programs that this task, and the tasks that it creates, start inside the block."""
    current = ExitWatch()
    token = _CURRENT.set(current)
    try:
        yield current
    finally:
        _CURRENT.reset(token)


def _programs() -> dict[tuple[str, str], WatchedProgram]:
    current = _CURRENT.get()
    return {} if current is None else current.programs


def watch(program: WatchedProgram) -> None:
    """Start watching a program.

    ``Host.spawn`` does this automatically. Call it directly only for a daemon that has detached itself.
    """
    _programs()[program.host.name, program.name] = program


def unwatch(host: Host, name: str | None = None, pids: Collection[int] = ()) -> None:
    """Stop watching programs of a host, by name or pid, because they may exit from now on."""
    programs = _programs()
    for key, program in list(programs.items()):
        if program.host.name == host.name and (program.name == name or program.pid in pids):
            del programs[key]


@contextlib.contextmanager
def restartable(host: Host, name: str) -> Iterator[None]:
    """Stop watching a program during the block, so that the caller can restart it.

    If the caller restarts the program, the new process is watched. Otherwise the watch on the old process resumes after
    the block.
    """
    paused = _programs().pop((host.name, name), None)
    try:
        yield
    finally:
        if paused is not None:
            _programs().setdefault((host.name, name), paused)

"""What a lab and a host are, whatever runs them."""

from __future__ import annotations

import signal as signals
import socket
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Protocol

from outlast.net.base import Net


@dataclass(frozen=True, slots=True)
class Completed:
    """How a program ended. code: its exit status, −n when signal n killed it."""

    code: int
    stdout: str
    stderr: str


@dataclass(frozen=True, slots=True)
class ProcessInfo:
    """One process as its host sees it.

    state: the letter of proc_pid_stat(5), Z for a zombie. title: what a PostgreSQL process says it is doing, else "".
    """

    pid: int
    parent: int
    name: str
    state: str
    title: str = ""


@dataclass(frozen=True, slots=True)
class PublishedPort:
    """A port of the lab that the machine can reach: 127.0.0.1:port leads to address:target_port."""

    name: str
    port: int
    address: str
    target_port: int


@dataclass(frozen=True, slots=True)
class Program:
    """A program to start on a host, under a ``name`` such as ``patroni``.

    Attributes:
        argv: Its arguments. No shell is used.
        env: Variables to add to a minimal environment.
        uid: The user to run as, in a new user namespace. None means the lab's root.
        module: Whether ``argv[0]`` is a function (``package.module:main``) to call in a fork of the host's init.
        host_time: Whether it follows the host's own clock. A function starts faster without this.
        log: The file for stdout and stderr, relative to the host's directory.
    """

    name: str
    argv: Sequence[str]
    log: str
    env: Mapping[str, str] | None = None
    uid: int | None = None
    module: bool = False
    host_time: bool = True


class Process(Protocol):
    """A program that runs on a host."""

    @property
    def pid(self) -> int:
        """Its id in the host's pid namespace."""
        ...

    async def wait(self, timeout_s: float) -> int:
        """Return its exit status. Raises TimeoutError when it has not ended by then."""
        ...


@dataclass(frozen=True, slots=True)
class DiskPace:
    """The most that a disk does. iops: operations a second; bps: bytes a second; 0: no limit."""

    read_iops: int = 0
    write_iops: int = 0
    read_bps: int = 0
    write_bps: int = 0


class Ability(StrEnum):
    """A host feature whose availability depends on the machine, the user and the runtime."""

    DISK = "disk"
    DISK_PACE = "disk pace"
    MEMORY = "memory"
    CLOCK = "clock"


class Disk(Protocol):
    """A disk of a host's own, which can lose its power apart from the machine's."""

    async def stop(self) -> None:
        """Cut its power: from now on nothing reaches it, and what was not synced is lost."""
        ...

    async def drop_unwritten(self) -> None:
        """Lose what was on its way to it when it stopped, so that no process waits for that any more."""
        ...

    async def fail(self) -> None:
        """Have it report an error: it can be read from now on, and not written. Raises HostError."""
        ...

    @property
    def is_stopped(self) -> bool:
        """Whether nothing can be written to it."""
        ...

    async def start(self) -> None:
        """Give it power again, while its host is off: its journal is replayed. Raises HostError."""
        ...

    async def sync(self) -> None:
        """Have everything written so far reach it."""
        ...

    @property
    def pace(self) -> DiskPace | None:
        """What it is held to, None when it may do what it can."""
        ...

    @property
    def pace_means(self) -> str:
        """By what it is held to a pace, in words."""
        ...

    async def set_pace(self, pace: DiskPace | None) -> None:
        """Hold it to a pace, also when it is mounted anew; None: no more. Raises HostError."""
        ...

    def volume(self, name: str) -> Disk:
        """Return a further disk of its lab: one of the volumes that the lab was planned with."""
        ...


class Memory(Protocol):
    """The memory of some programs of a host, which can be given a limit; the kernel kills where it is passed."""

    async def limit(self, pids: Sequence[int], limit_bytes: int) -> None:
        """Let programs, and whatever they start, take so many bytes more together. Raises HostError.

        Called again it takes in more of them.
        """
        ...

    @property
    def kills(self) -> int | None:
        """How many of them the kernel has killed for want of memory; None when nothing is limited."""
        ...

    @property
    def means(self) -> str:
        """By what a limit is held, in words."""
        ...

    async def free(self) -> None:
        """Lift the limit; safe to call again. Raises HostError."""
        ...


class Clock(Protocol):
    """A wall clock of a host's own. Not all programs follow it: see ``hosts/agent/clocks.py``."""

    @property
    def offset_s(self) -> float:
        """How many seconds it is ahead of the machine's, below 0 when it is behind."""
        ...

    def set(self, offset_s: float, pace: float = 1.0) -> None:
        """Move it at once; from then on it gains pace - 1 seconds each second."""
        ...


class Host(Protocol):
    """One machine of a lab: its own processes, network, files below ``folder``, and power switch."""

    @property
    def name(self) -> str:
        """Its name, unique in the lab."""
        ...

    @property
    def address(self) -> str:
        """Its IP address in the lab."""
        ...

    @property
    def folder(self) -> Path:
        """Its directory, which has the same path inside and outside the host."""
        ...

    @property
    def image(self) -> str | None:
        """The container image that its programs come from, None when they are this machine's."""
        ...

    @property
    def disk(self) -> Disk | None:
        """The disk that holds ``folder``, None when that is the machine's."""
        ...

    @property
    def memory(self) -> Memory | None:
        """The controller of its programs' memory limits, or None if they are unsupported."""
        ...

    @property
    def clock(self) -> Clock | None:
        """The wall clock that its programs follow, None when that is the machine's."""
        ...

    async def spawn(self, program: Program) -> Process:
        """Start a program and return at once. Raises HostError when it can't be started."""
        ...

    async def run(self, program: Program, *, timeout_s: float, stdin: bytes = b"") -> Completed:
        """Run a program and wait for it. At the timeout, kill it and raise TimeoutError."""
        ...

    async def signal(
        self,
        number: signals.Signals,
        *,
        name: str | None = None,
        pids: Sequence[int] = (),
        tree: bool = False,
    ) -> list[int]:
        """Signal processes by name or pid, with their descendants if ``tree``. Return the signalled pids."""
        ...

    async def processes(self) -> list[ProcessInfo]:
        """Return the host's processes. Raises HostError if it is off."""
        ...

    async def power_off(self) -> None:
        """Disconnect the host, kill all its processes at once, and wait until they are gone."""
        ...

    async def power_on(self) -> None:
        """Start the host again, with its files and address; no program runs."""
        ...

    async def plug(self, plugged: bool) -> None:
        """Connect or silently disconnect the network. Raises HostError on connecting a host that is off."""
        ...

    @property
    def is_on(self) -> bool:
        """Whether the host is powered on."""
        ...

    async def put(self, path: str, data: bytes, mode: int = 0o600) -> Path:
        """Write a file below the host's directory and return its path. Raises HostError for a path outside."""
        ...

    async def get(self, path: str) -> bytes:
        """Read a file below the host's directory. Raises HostError when there is none."""
        ...


class Lab(Protocol):
    """A group of hosts on an isolated network."""

    @property
    def runtime(self) -> str:
        """The name of its runtime, such as ``netns``."""
        ...

    @property
    def name(self) -> str:
        """The lab's id."""
        ...

    @property
    def folder(self) -> Path:
        """Its state directory."""
        ...

    @property
    def hosts(self) -> Mapping[str, Host]:
        """All hosts by name, on or off."""
        ...

    @property
    def published(self) -> Mapping[str, PublishedPort]:
        """All published ports by name."""
        ...

    @property
    def net(self) -> Net:
        """The controller of network faults between its hosts."""
        ...

    def lacks(self, ability: Ability) -> str | None:
        """Return why its hosts lack an ability, or None if they have it."""
        ...

    async def add_host(self, name: str, address: str, *, power: bool = True) -> Host:
        """Create a host, and by default power it on. Raises HostError if its name or address is in use."""
        ...

    async def remove_host(self, name: str) -> None:
        """Power a host off, release its published ports and delete its files."""
        ...

    async def run(self, program: Program, *, timeout_s: float, stdin: bytes = b"") -> Completed:
        """Run a program outside any host, with access to all the lab's files, and wait for it."""
        ...

    async def preload(self, modules: Sequence[str]) -> None:
        """Import Python modules once, for all hosts that are switched on later."""
        ...

    async def publish(self, name: str, address: str, target_port: int, port: int | None) -> PublishedPort:
        """Make address:target_port reachable at 127.0.0.1, at port or at a free one.

        Raises UnavailableError when port is in use.
        """
        ...

    async def dial(self, address: str, port: int, timeout_s: float) -> socket.socket:
        """Return a non-blocking TCP connection to an address of the lab. Raises OSError."""
        ...

    async def destroy(self) -> None:
        """Stop the lab and remove its directory. Safe to repeat."""
        ...

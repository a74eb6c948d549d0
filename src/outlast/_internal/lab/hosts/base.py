"""The interfaces of labs and hosts, which every runtime implements.

Except in ``attached``, a "host" is one of a lab's simulated computers, and "the machine" is the real
computer on which Outlast and the lab run.
"""

from __future__ import annotations

import signal as signals
import socket
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from pathlib import Path
from typing import Protocol

from outlast._internal.lab.net.base import Net


@dataclass(frozen=True, slots=True)
class Completed:
    """The result of a program that has exited.

    Attributes:
        code: The exit status, or -n if signal n killed the program.
    """

    code: int
    stdout: str
    stderr: str


@dataclass(frozen=True, slots=True)
class ProcessInfo:
    """A process, as seen from inside its host.

    Attributes:
        state: The state letter from proc_pid_stat(5), such as Z for a zombie.
        title: The title of a PostgreSQL process, which shows its current activity. Empty for other processes.
    """

    pid: int
    parent: int
    name: str
    state: str
    title: str = ""


@dataclass(frozen=True, slots=True)
class PublishedPort:
    """A forwarded port, from ``127.0.0.1:port`` on the machine to ``address:target_port`` in the lab."""

    name: str
    port: int
    address: str
    target_port: int


@dataclass(frozen=True, slots=True)
class Program:
    """A program to start on a host.

    Attributes:
        name: The name by which the program is signalled and reported, such as ``patroni``.
        argv: The command line. No shell is used.
        env: Variables to add to the host's base environment.
        uid: The user ID to run as, in a new user namespace. None runs the program as root inside the lab.
        module: Whether ``argv[0]`` names a Python function (``package.module:main``), normally called in a
            fork of the host's init process.
        host_time: Whether the program uses the host's simulated clock, if the host has one. A Python function (see
            ``module``) starts faster if this is false.
        log: The file for the stdout and stderr of ``Host.spawn``, relative to the host's directory.
        coarse_timers: Whether the kernel may delay the program's timers by a millisecond, to save CPU time.
    """

    name: str
    argv: Sequence[str]
    log: str
    env: Mapping[str, str] | None = None
    uid: int | None = None
    module: bool = False
    host_time: bool = True
    coarse_timers: bool = False

    def with_env(self, variables: Mapping[str, str]) -> Program:
        """Return this program with more environment variables, which override its own."""
        return replace(self, env={**(self.env or {}), **variables})


class Process(Protocol):
    """A program that runs on a host."""

    @property
    def pid(self) -> int:
        """The process id in the host's pid namespace."""
        ...

    async def wait(self, timeout_s: float) -> int:
        """Wait for the program and return its exit status. Raises TimeoutError if it does not exit in time."""
        ...


@dataclass(frozen=True, slots=True)
class DiskPace:
    """I/O limits for a disk, in operations per second (iops) and bytes per second (bps). 0 means no limit."""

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
    """A host's dedicated disk, on which Outlast can simulate power loss, errors and slow I/O."""

    async def stop(self) -> None:
        """Simulate a power loss. No further write reaches the disk, and data that is only in memory is lost."""
        ...

    async def drop_unwritten(self) -> None:
        """Discard the writes that were in flight at ``stop``, which unblocks the processes waiting on them."""
        ...

    async def fail(self) -> None:
        """Simulate a disk error, which makes the file system read-only. Raises HostError."""
        ...

    @property
    def is_stopped(self) -> bool:
        """Whether the disk rejects writes, as it does after ``stop`` or ``fail``."""
        ...

    async def start(self) -> None:
        """Restore power to the disk, which replays its journal. The host must be off. Raises HostError."""
        ...

    async def sync(self) -> None:
        """Flush all pending writes to the disk."""
        ...

    @property
    def pace(self) -> DiskPace | None:
        """The current I/O limits, or None if the disk is not throttled."""
        ...

    @property
    def pace_means(self) -> str:
        """A description of the mechanism that enforces the I/O limits."""
        ...

    async def set_pace(self, pace: DiskPace | None) -> None:
        """Set the I/O limits, which survive a remount, or remove them if ``pace`` is None. Raises HostError."""
        ...

    def volume(self, name: str) -> Disk:
        """Return the disk of a named volume in the same lab. See ``LabPlan.volumes``."""
        ...


class Memory(Protocol):
    """A memory limit for selected programs on a host. The kernel's OOM killer enforces it."""

    async def limit(self, pids: Sequence[int], limit_bytes: int) -> None:
        """Give these processes and their future children one shared limit on the memory that they allocate from now on.

        A later call adds more processes to the same group, and sets its limit again. Raises HostError.
        """
        ...

    @property
    def kills(self) -> int | None:
        """The number of OOM kills under the limit, or None if there is no limit or no readable count."""
        ...

    @property
    def means(self) -> str:
        """A description of the mechanism that enforces the limit."""
        ...

    async def free(self) -> None:
        """Remove the limit. Safe to repeat. Raises HostError."""
        ...


class Clock(Protocol):
    """A host's own wall clock. Not all programs follow it: see ``lab/hosts/agent/clocks.py``."""

    @property
    def offset_s(self) -> float:
        """The number of seconds by which this clock is ahead of the real clock. Negative if it is behind."""
        ...

    def set(self, offset_s: float, pace: float = 1.0) -> None:
        """Set the clock ``offset_s`` ahead of the real clock, and make it run at ``pace`` times normal speed."""
        ...


class Host(Protocol):
    """A simulated computer in a lab, with its own processes, network, files (under ``folder``) and power state."""

    @property
    def name(self) -> str:
        """The host's name, which is unique in the lab."""
        ...

    @property
    def address(self) -> str:
        """The host's IP address in the lab."""
        ...

    @property
    def folder(self) -> Path:
        """The host's directory, which has the same path inside and outside the host."""
        ...

    @property
    def image(self) -> str | None:
        """The container image that provides the host's programs, or None if it uses the real machine's."""
        ...

    @property
    def disk(self) -> Disk | None:
        """The dedicated disk that holds ``folder``, or None if the directory is on the real machine's disk."""
        ...

    @property
    def memory(self) -> Memory | None:
        """The controller of memory limits for the host's programs, or None if limits are unsupported."""
        ...

    @property
    def clock(self) -> Clock | None:
        """The host's own wall clock, or None if its programs use the real machine's clock."""
        ...

    async def spawn(self, program: Program) -> Process:
        """Start a program without waiting for it to exit. Raises HostError if it cannot be started."""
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
        """Signal processes by ``Program.name`` or pid, with their descendants if ``tree``. Return the pids reached."""
        ...

    async def processes(self) -> list[ProcessInfo]:
        """Return the host's processes. Raises HostError if it is off."""
        ...

    async def power_off(self) -> None:
        """Disconnect the host, kill all its processes at once, and wait until they are gone."""
        ...

    async def power_on(self) -> None:
        """Power the host on with the same files and address as before. This starts no programs."""
        ...

    async def plug(self, plugged: bool) -> None:
        """Connect or disconnect the host's network link. While it is disconnected, packets are silently dropped.

        Raises HostError on an attempt to connect a host that is off.
        """
        ...

    @property
    def is_on(self) -> bool:
        """Whether the host is powered on."""
        ...

    async def put(self, path: str, data: bytes, mode: int = 0o600) -> Path:
        """Write a file under the host's directory and return its path. Raises HostError for a path outside it."""
        ...

    async def get(self, path: str) -> bytes:
        """Read a file under the host's directory. Raises HostError if it cannot be read."""
        ...


class Lab(Protocol):
    """A group of hosts on an isolated network."""

    @property
    def runtime(self) -> str:
        """The name of the runtime that created the lab, such as ``netns``."""
        ...

    @property
    def name(self) -> str:
        """The lab's id."""
        ...

    @property
    def folder(self) -> Path:
        """The lab's state directory."""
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
        """The controller of network faults between the lab's hosts."""
        ...

    def lacks(self, ability: Ability) -> str | None:
        """Return the reason why the lab's hosts lack an ability, or None if they have it."""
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
        """Import Python modules once, for hosts that are powered on later, if the runtime can share imports."""
        ...

    async def publish(self, name: str, address: str, target_port: int, port: int | None) -> PublishedPort:
        """Forward a port on 127.0.0.1 to ``address:target_port`` in the lab.

        If ``port`` is None, any free port is used. Raises UnavailableError if ``port`` is in use and is required.
        """
        ...

    async def dial(self, address: str, port: int, timeout_s: float) -> socket.socket:
        """Open a non-blocking TCP connection to an address in the lab. Raises OSError."""
        ...

    async def destroy(self) -> None:
        """Stop the lab and remove its directory. Safe to repeat."""
        ...

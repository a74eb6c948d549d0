"""Creates, reopens and destroys a lab of Linux namespaces."""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import os
import select
import signal
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import HostError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts import abilities, accounts, disks, throttle
from outlast._internal.lab.hosts.agent import memory, messages, syscalls
from outlast._internal.lab.hosts.agent.clocks import HostClock
from outlast._internal.lab.hosts.agent.lab import AgentLab, remove_tree, saved_lab
from outlast._internal.lab.hosts.agent.messages import GATE_SOCKET, INIT_SOCKET, WIRES_SOCKET
from outlast._internal.lab.hosts.agent.net import AgentNet
from outlast._internal.lab.hosts.agent.request_client import ask
from outlast._internal.lab.hosts.base import Ability
from outlast._internal.lab.hosts.code_folders import code_folders
from outlast._internal.lab.hosts.netns.host import NetnsHost
from outlast._internal.lab.hosts.netns.lab_files import PID_NAME, LaunchPlan, init_pid
from outlast._internal.lab.hosts.netns.launcher import run_launcher
from outlast._internal.lab.hosts.own_container import namespaces_hint
from outlast._internal.lab.hosts.state import cache_folder, runs_folder

LAUNCH_TIMEOUT_S: Final = 20.0
END_TIMEOUT_S: Final = 20.0
LOOK_TIMEOUT_S: Final = 10.0


class NetnsLab(AgentLab[NetnsHost]):
    """A lab of Linux namespaces. Use ``create`` to start one and ``open`` to reopen it."""

    runtime = "netns"

    def __init__(self, folder: Path, subnet: ipaddress.IPv4Network) -> None:
        super().__init__(folder, subnet)
        self._lifeline: int | None = None
        self.net = AgentNet(folder, self._hosts)

    def lacks(self, ability: Ability) -> str | None:
        """Return the reason why the lab's hosts lack an ability, or None if they have it."""
        return abilities.lacks(ability)

    def _host(self, name: str, address: str, *, is_on: bool) -> NetnsHost:
        return NetnsHost(self.folder, name, address, self.subnet.prefixlen, is_on=is_on)

    @classmethod
    async def create(
        cls,
        folder: Path,
        subnet: str,
        disks_for: Sequence[str] = (),
        clocks_for: Sequence[str] = (),
        shared: Sequence[str] = (),
        also_visible: Sequence[str] = (),
        volumes: Sequence[str] = (),
    ) -> NetnsLab:
        """Create a lab in ``folder``, which must not exist.

        The lab stops when this process exits for any reason, unless ``release`` has been called.

        Args:
            disks_for: The hosts that get their own disk.
            clocks_for: The hosts that get their own wall clock.
            shared: Subdirectories of the lab's directory that every host may write to.
            also_visible: More directories of this machine that must be visible inside the lab, even if they are
                below a directory that the lab covers with its own mount, such as /tmp.
            volumes: Shared directories that each get their own disk.

        Raises:
            UnavailableError: The kernel does not allow this user to create namespaces, or lacks pidfd_open.
            HostError: The lab's init did not start.
        """
        _require_pidfds()
        runs, cache = runs_folder(), cache_folder()  # if these fail, nothing is left behind
        folder.mkdir(mode=0o700)
        network = ipaddress.IPv4Network(subnet)
        lab = cls(folder, network)
        visible = {
            *also_visible,
            sys.prefix,
            sys.base_prefix,
            *map(str, code_folders()),
            str(cache),
        }
        for name in shared:
            (folder / name).mkdir(mode=0o700)
        own = (*(f"hosts/{host}" for host in disks_for), *shared, *volumes)
        below = tuple(str(folder / name) for name in own)
        plan = LaunchPlan(lab.name, (str(folder), str(runs), *below), tuple(sorted(visible)))
        plan.save(folder)
        lab._record(lambda saved: None)
        try:
            accounts.write_copies(folder)
            await disks.make_all(folder, disks_for, volumes)
            for name in clocks_for:
                HostClock.make(folder / "hosts" / name)
            await lab._launch()
            gateway = next(network.hosts())
            await asyncio.gather(lab._wait_for_socket(WIRES_SOCKET), lab._wait_for_socket(GATE_SOCKET))
            await ask(folder / WIRES_SOCKET, {"op": "bridge", "address": f"{gateway}/{network.prefixlen}"})
        except BaseException:
            await lab.destroy()
            raise
        return lab

    @classmethod
    def open(cls, folder: Path) -> NetnsLab:
        """Open an existing lab.

        Raises HostError if ``folder`` contains no lab, or if the lab's init process does not respond.
        """
        saved = saved_lab(folder)
        lab = cls(folder, ipaddress.IPv4Network(saved["subnet"]))
        lab.restore(saved, _hosts_on(folder))
        return lab

    @classmethod
    def nameless(cls, folder: Path) -> NetnsLab:
        """Return a handle that can destroy a lab, using only its directory."""
        return cls(folder, ipaddress.IPv4Network("0.0.0.0/32"))

    @property
    def is_orphan(self) -> bool:
        """Whether the lab has stopped although ``release`` was never called, as when its creating process dies."""
        return not self.is_released and (self.folder / PID_NAME).exists() and not self.is_running

    @property
    def init_pid(self) -> int | None:
        """The pid of the lab's init on the machine, or None if it has exited."""
        return init_pid(self.folder)

    @property
    def is_running(self) -> bool:
        """Whether the lab's init is running."""
        return self.init_pid is not None

    async def destroy(self) -> None:
        """Kill the lab's init, wait until all its processes are gone, and remove its directory. Safe to repeat."""
        # Lift the I/O limits first, because a process that is blocked on a slow disk cannot be killed.
        throttle.end_all(self.folder)
        await self.end()
        await asyncio.to_thread(memory.free_all, self.folder)
        await asyncio.to_thread(disks.remove, self.folder)
        await asyncio.to_thread(remove_tree, self.folder)

    async def leftovers(self) -> list[str]:
        """Return an empty list: this runtime creates no containers or networks that could be left behind."""
        return []

    async def end(self) -> None:
        """Kill the lab's init and wait until the kernel has killed every process in the lab."""
        if self._lifeline is not None:
            os.close(self._lifeline)
            self._lifeline = None
        pid = self.init_pid
        if pid is None:
            return
        try:
            handle = syscalls.pidfd_open(pid)
        except ProcessLookupError:
            return
        try:
            if self.init_pid != pid:
                return  # the init exited before pidfd_open, and its pid was reused
            with contextlib.suppress(ProcessLookupError):
                syscalls.pidfd_send_signal(handle, signal.SIGKILL)
            await asyncio.to_thread(_wait_for_end, handle, self.name)
        finally:
            os.close(handle)

    async def _launch(self) -> None:
        reader, self._lifeline = os.pipe2(os.O_CLOEXEC)
        try:
            async with asyncio.timeout(scaled(LAUNCH_TIMEOUT_S)):
                said = await run_launcher(self.folder, reader)
        except TimeoutError as error:
            raise HostError(
                f"lab {self.name}: the init process was not ready within {scaled(LAUNCH_TIMEOUT_S):g} s"
            ) from error
        finally:
            os.close(reader)
        if said == "ready":
            return
        if said.startswith("refused: "):
            raise UnavailableError(
                f"the kernel does not allow this user to create namespaces: {said.removeprefix('refused: ')}",
                hint=namespaces_hint(),
            )
        log = self.folder / "init.log"
        init_log = log.read_text(errors="replace") if log.exists() else ""
        raise HostError(f"lab {self.name}: {said} {init_log[-2000:]}".rstrip())


def _require_pidfds() -> None:
    """Raise UnavailableError if the kernel lacks pidfd_open, without which a lab could not be destroyed."""
    try:
        os.close(syscalls.pidfd_open(os.getpid()))
    except OSError as error:
        raise UnavailableError(
            f"labs require the pidfd_open system call, which failed: {error.strerror}",
            hint="use Linux 5.8 or newer, and start any container with --security-opt seccomp=unconfined",
        ) from error


def _hosts_on(folder: Path) -> frozenset[str]:
    """Return the names of the hosts that are on. The set is empty if the lab has stopped.

    The lab's init process replies only after it has finished its current request. So the answer includes the effect
    of a power-off in progress, even if the process that requested it has died. Raises HostError if the init does
    not reply in time.
    """
    try:
        with messages.connect(folder / INIT_SOCKET, scaled(LOOK_TIMEOUT_S)) as connection:
            messages.send(connection, {"op": "hosts"})
            reply, _fds = messages.receive(connection)
    except TimeoutError as error:
        raise HostError(
            f"lab {folder.name}: the init process did not respond within {scaled(LOOK_TIMEOUT_S):g} s"
        ) from error
    except OSError:
        return frozenset()
    names = None if reply is None else reply.get("hosts")
    return frozenset(map(str, names)) if isinstance(names, list) else frozenset()


def _wait_for_end(handle: int, name: str) -> None:
    """Wait for a lab's init to exit, given its pidfd. Raises HostError on timeout.

    The pidfd becomes readable once the init, and with it every process in its pid namespace, has exited.
    Sources: pidfd_open(2), pid_namespaces(7).
    """
    poll = select.poll()
    poll.register(handle, select.POLLIN)
    if not poll.poll(scaled(END_TIMEOUT_S) * 1000):
        raise HostError(f"lab {name}: processes were still running {scaled(END_TIMEOUT_S):g} s after SIGKILL")

"""A machine of the test cluster: namespaces and a control group around a process 1."""

from __future__ import annotations

import contextlib
import ctypes
import os
import signal
import subprocess
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from waiting import until

from kubernetes.cgroups import Cgroup
from kubernetes.programs import SYSTEM_PATH
from outlast._internal.base.timeout_scaling import scaled

_NAMESPACES = ["--net", "--mount", "--pid", "--uts", "--ipc", "--cgroup"]
_ENVIRONMENT = {"PATH": SYSTEM_PATH, "HOME": "/run"}
_CLONE_NEWNET = 0x40000000

# Only the network's sysctls belong to the namespace. All others are the host's, so they become read-only.
_PROTECT_HOST = """
mount --no-mtab -t tmpfs tmpfs /run
mount -t sysfs sysfs /sys
mount -o remount,bind,ro /sys
mount --bind /proc/sys /proc/sys
mount --bind /proc/sys/net /proc/sys/net
echo "$1" >/proc/sys/kernel/hostname
mount -o remount,bind,ro /proc/sys
ip link set lo up
"""


@dataclass(frozen=True)
class Machine:
    """Its processes are found through its control group, so no stored process ID can go stale."""

    name: str
    cgroup: Cgroup
    folder: Path

    def boot(self, within: Machine | None = None) -> None:
        """Create the namespaces. A machine within another ends when that one does."""
        self.folder.mkdir(exist_ok=True)
        self.cgroup.create()
        self._daemons.create()
        nested = ["nsenter", f"--target={within.pid()}", "--pid"] if within else []
        init = [
            "unshare",
            *_NAMESPACES,
            "--fork",
            "--kill-child",
            "--mount-proc",
            "tini",
            "sleep",
            "infinity",
        ]
        self._detach("init", self.cgroup.joining([*nested, "setsid", "--fork", *init]))
        until(lambda: len(self._named(self.cgroup, "sleep")) == 1, f"{self.name}: see {self.folder}/init.log")
        for pid in self.cgroup.pids():
            self._daemons.add(pid)
        self.cgroup.delegate()
        self.shell(_PROTECT_HOST, self.name)

    def is_running(self) -> bool:
        return bool(self._named(self._daemons, "tini"))

    def pid(self) -> int:
        """Return the host's ID of the machine's process 1."""
        found = self._named(self._daemons, "tini")
        assert found, f"{self.name} is not running"
        return found[0]

    def run(self, *command: str, timeout_s: float = 120) -> str:
        """Run a command inside and return its output. It must succeed."""
        done = subprocess.run(
            self._entering(command),
            env=_ENVIRONMENT,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=scaled(timeout_s),
            check=False,
        )
        assert done.returncode == 0, f"{self.name}: {' '.join(command)}\n{done.stderr}"
        return done.stdout

    def shell(self, script: str, *arguments: str) -> str:
        return self.run("sh", "-ec", script, "sh", *arguments)

    def spawn(self, command: Sequence[str]) -> None:
        """Start a daemon inside, with a log in the machine's folder."""
        self._detach(Path(command[0]).name, self._entering(["setsid", "--fork", *command]))

    def daemon_pids(self, program: str) -> list[int]:
        return self._named(self._daemons, program)

    def kill(self) -> None:
        """End all processes at once, as a power cut does, and remove the control group."""
        for pid in self._named(self._daemons, "tini"):
            os.kill(pid, signal.SIGKILL)
        destroy(self.cgroup)

    @contextlib.contextmanager
    def network(self) -> Iterator[None]:
        """Put the calling thread, and the threads and processes that it starts, into the machine's network."""
        with Path("/proc/thread-self/ns/net").open() as before:
            with Path(f"/proc/{self.pid()}/ns/net").open() as inside:
                _set_network(inside.fileno())
            try:
                yield
            finally:
                _set_network(before.fileno())

    @property
    def _daemons(self) -> Cgroup:
        return self.cgroup.child("daemons")

    def _entering(self, command: Sequence[str]) -> list[str]:
        return self._daemons.joining(["nsenter", f"--target={self.pid()}", *_NAMESPACES, *command])

    def _detach(self, log_name: str, command: list[str]) -> None:
        with (self.folder / f"{log_name}.log").open("ab") as log:
            subprocess.run(
                command,
                env=_ENVIRONMENT,
                cwd="/",
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                check=True,
            )

    @staticmethod
    def _named(cgroup: Cgroup, program: str) -> list[int]:
        found = []
        for pid in cgroup.pids():
            with contextlib.suppress(OSError):
                if Path(f"/proc/{pid}/comm").read_text().strip() == program[:15]:
                    found.append(pid)
        return found


def destroy(cgroup: Cgroup) -> None:
    """Kill every process in a control group and remove it. Namespaces, mounts and links go with the processes."""

    def gone() -> bool:
        for pid in cgroup.pids():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        cgroup.thaw()
        return cgroup.remove()

    until(gone, f"the processes in {cgroup.folders[0]} to end", 60, poll_s=0.1)


def _set_network(descriptor: int) -> None:
    if ctypes.CDLL(None, use_errno=True).setns(descriptor, _CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "cannot enter the network namespace")

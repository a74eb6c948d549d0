"""Process 1 of a namespace lab and of each of its hosts: an agent that can also power hosts on and off."""

from __future__ import annotations

import gc
import os
import signal
import socket
from collections.abc import Sequence
from pathlib import Path
from typing import Final, NoReturn

from outlast._internal.lab.hosts.agent import messages, syscalls
from outlast._internal.lab.hosts.agent.serve import Child, HostAgent, detach, run_to_exit

HOST_NAMESPACES: Final = (
    syscalls.CLONE_NEWPID
    | syscalls.CLONE_NEWNET
    | syscalls.CLONE_NEWNS
    | syscalls.CLONE_NEWIPC
    | syscalls.CLONE_NEWUTS
)


class Init(HostAgent):
    """The init process of the lab or host whose directory is ``folder``.

    Each host that this process starts gets the same ``writable`` and ``visible`` directories. However, a host cannot
    write to the lab's directory or to another host's directory.

    Args:
        writable: Directories that stay writable.
        visible: Directories that stay visible even under a private mount such as /tmp.
    """

    def __init__(self, folder: Path, writable: Sequence[Path], visible: Sequence[Path]) -> None:
        super().__init__(folder)
        self._writable = tuple(writable)
        self._visible = tuple(visible)
        self._hosts: dict[str, int] = {}
        self.server.handlers |= {
            "host_on": self._host_on,
            "host_off": self._host_off,
            "hosts": lambda _message, _fds, _caller: {"hosts": sorted(self._hosts)},
        }

    def child_ended(self, pid: int) -> None:
        """If the child was a host's init, record that the host is off."""
        for name in [name for name, init in self._hosts.items() if init == pid]:
            del self._hosts[name]

    def _host_on(
        self, message: messages.Message, _fds: list[int], _caller: socket.socket
    ) -> messages.Message:
        name, folder = str(message["name"]), Path(str(message["folder"]))
        if name in self._hosts:
            raise ValueError(f"host {name} is already running")
        reader, writer = os.pipe2(os.O_CLOEXEC)
        gc.freeze()
        middle = os.fork()
        if middle == 0:
            os.close(reader)
            run_to_exit(lambda: self._found_host(name, folder, writer))
        os.close(writer)
        with open(reader, "rb") as pipe:  # noqa: PTH123
            said = pipe.read().decode(errors="replace")
        os.waitpid(middle, 0)
        if not said:
            raise OSError(f"host {name} did not start; see the lab's init.log for the reason")
        pid = int(said)
        self._hosts[name] = pid
        self.children[pid] = Child(f"host:{name}", None, True)
        return {"pid": pid}

    def _host_off(
        self, message: messages.Message, _fds: list[int], _caller: socket.socket
    ) -> messages.Message:
        pid = self._hosts.pop(str(message["name"]), None)
        if pid is None:
            return {"was_on": False}
        os.kill(pid, signal.SIGKILL)
        # Waiting for a pid namespace's init returns only after every process in the namespace is gone, which
        # proves that the host is off.
        os.waitpid(pid, 0)
        self.children.pop(pid, None)
        return {"was_on": True}

    def _found_host(self, name: str, folder: Path, ready: int) -> NoReturn:
        """In a forked child, create the host's namespaces and fork its init.

        Once the init is listening, its pid is written to the pipe ``ready``.
        """
        ready = detach((ready,))[0]
        syscalls.unshare(HOST_NAMESPACES)
        reader, writer = os.pipe2(os.O_CLOEXEC)
        pid = os.fork()
        if pid:
            os.close(writer)
            if os.read(reader, 1):
                os.write(ready, str(pid).encode())
            os._exit(0)
        os.close(ready)
        os.close(reader)
        syscalls.set_process_name(f"host:{name}")
        syscalls.sethostname(name)
        shared = [
            path
            for path in self._writable
            if path != self.folder and not path.is_relative_to(self.folder / "hosts")
        ]
        syscalls.isolate_mounts([folder, *shared], self._visible)
        os.chdir(folder)
        init = Init(folder, [folder, *shared], self._visible)
        os.write(writer, b"1")
        os.close(writer)
        init.serve()

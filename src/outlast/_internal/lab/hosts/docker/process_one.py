"""Process 1 of a lab's containers.

    python -m outlast._internal.lab.hosts.docker.process_one FOLDER ADDRESS [lab]

In a host's container, this is an agent that also manages the container's network (see agent/host_network.py).
In the lab's own container, it is an agent that starts the port forwarder and the network helper process.

A "line" is an open connection to a container's agent. A container exits when its line is closed, for example because
the process at the other end has died. The lab's container holds a line to each host, so the hosts stop together with
the lab's container. The Outlast process that created the lab holds a line to the lab's container. That process can
send ``release`` to let the lab keep running without the line.

A container has no line while it starts. During that time, the process that starts it locks a marker file instead.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import signal
import socket
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from outlast._internal.lab.hosts import accounts
from outlast._internal.lab.hosts.agent import messages, syscalls
from outlast._internal.lab.hosts.agent.host_network import OwnNet
from outlast._internal.lab.hosts.agent.messages import INIT_SOCKET
from outlast._internal.lab.hosts.agent.per_host_firewall import SpreadRules
from outlast._internal.lab.hosts.agent.port_forwarder import Gate
from outlast._internal.lab.hosts.agent.serve import HostAgent
from outlast._internal.lab.hosts.docker import interpreter

LAB: Final = "lab"
_ANSWER_TIMEOUT_S: Final = 15.0
_STARTING: Final = "starting"
_MARKER_EVERY_S: Final = 1.0


class ContainerAgent(HostAgent):
    """The agent of a container, which exits when the connection that keeps it alive (its "line") is closed.

    Args:
        folder: The directory of the host or lab.
    """

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self._holder: socket.socket | None = None
        self._lines: dict[str, socket.socket] = {}
        self.server.handlers |= {"hold": self._hold, "release": self._let_go, "tie": self._tie}

    def caller_left(self, caller: socket.socket) -> None:
        """Exit if the caller held the connection that keeps this container alive."""
        if caller is self._holder:
            os._exit(0)
        super().caller_left(caller)

    def _hold(self, _message: messages.Message, _fds: list[int], caller: socket.socket) -> messages.Message:
        self._holder = caller
        signal.setitimer(signal.ITIMER_REAL, 0)  # the line now replaces the marker of ``starting``
        return {}

    def _let_go(
        self, _message: messages.Message, _fds: list[int], _caller: socket.socket
    ) -> messages.Message:
        self._holder = None
        return {}

    def _tie(self, message: messages.Message, _fds: list[int], _caller: socket.socket) -> messages.Message:
        """Hold a connection to the agent of one of this lab's hosts, so that the host stops when the lab does."""
        name = str(message["host"])
        old = self._lines.get(name)
        self._lines[name] = hold(self.folder / "hosts" / name / INIT_SOCKET)
        if old is not None:  # only now, or a host that is still running would exit
            old.close()
        return {}


def hold(agent: Path) -> socket.socket:
    """Open the connection that keeps a container alive. When it closes, for any reason, the container exits."""
    line = messages.connect(agent, _ANSWER_TIMEOUT_S)
    messages.send(line, {"op": "hold"})
    messages.receive(line)
    return line


@contextlib.contextmanager
def starting(folder: Path) -> Iterator[None]:
    """Start a container and give it its line in this block. It exits if the block fails or this process dies."""
    marker = folder / _STARTING
    with marker.open("w") as file:
        fcntl.flock(file, fcntl.LOCK_SH)
        yield
        marker.unlink(missing_ok=True)


def _exit_if_abandoned(folder: Path) -> None:
    """Exit if the block of ``starting`` has ended early. While it is running, look again after a while."""
    try:
        with (folder / _STARTING).open() as file:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except FileNotFoundError:
        return
    except BlockingIOError:
        signal.setitimer(signal.ITIMER_REAL, _MARKER_EVERY_S)
        return
    os._exit(0)


def main(folder: Path, address: str, *, is_lab: bool) -> None:
    """Serve until killed."""
    signal.signal(signal.SIGTERM, lambda _number, _frame: os._exit(0))
    signal.signal(signal.SIGALRM, lambda _number, _frame: _exit_if_abandoned(folder))
    _exit_if_abandoned(folder)
    os.chdir(folder)
    if interpreter.is_mounted():
        accounts.edit_in_place()
    syscalls.set_process_name(f"{'lab' if is_lab else 'host'}:{folder.name}")
    agent = ContainerAgent(folder)
    if is_lab:
        agent.fork_child("lab-wires", SpreadRules(folder).serve)
        agent.fork_child("lab-gate", Gate(folder).serve)
    else:
        OwnNet(address).serve_on(agent.server)
    agent.serve()


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2], is_lab=LAB in sys.argv[3:])

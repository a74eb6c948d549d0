"""Process 1 of a lab's containers.

    python -m outlast.hosts.docker.process_one FOLDER ADDRESS [lab]

A host's is an agent with its own net. The lab's also has the gate and the wires, and holds a line to each host: when
the lab's container ends, so do theirs, and until the lab is released it ends with the tool that made it.
"""

from __future__ import annotations

import os
import signal
import socket
import sys
from pathlib import Path
from typing import Final

from outlast.hosts import accounts
from outlast.hosts.agent import messages, syscalls
from outlast.hosts.agent.gate import Gate
from outlast.hosts.agent.messages import INIT_SOCKET
from outlast.hosts.agent.own_net import OwnNet
from outlast.hosts.agent.serve import HostAgent
from outlast.hosts.agent.spread_rules import SpreadRules
from outlast.hosts.docker import interpreter

LAB: Final = "lab"
_ANSWER_TIMEOUT_S: Final = 15.0


class ContainerAgent(HostAgent):
    """An agent that ends with whoever holds its line. folder: its host's, or the lab's."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self._holder: socket.socket | None = None
        self._lines: dict[str, socket.socket] = {}
        self.server.handlers |= {"hold": self._hold, "release": self._let_go, "tie": self._tie}

    def caller_left(self, caller: socket.socket) -> None:
        """End when the line is cut."""
        if caller is self._holder:
            os._exit(0)
        super().caller_left(caller)

    def _hold(self, _message: messages.Message, _fds: list[int], caller: socket.socket) -> messages.Message:
        self._holder = caller
        return {}

    def _let_go(
        self, _message: messages.Message, _fds: list[int], _caller: socket.socket
    ) -> messages.Message:
        self._holder = None
        return {}

    def _tie(self, message: messages.Message, _fds: list[int], _caller: socket.socket) -> messages.Message:
        """Hold the line of a host of this lab."""
        name = str(message["host"])
        if (old := self._lines.pop(name, None)) is not None:
            old.close()
        self._lines[name] = hold(self.folder / "hosts" / name / INIT_SOCKET)
        return {}


def hold(agent: Path) -> socket.socket:
    """Return a line to a container's agent: when it is closed, however that happens, the container ends."""
    line = messages.connect(agent, _ANSWER_TIMEOUT_S)
    messages.send(line, {"op": "hold"})
    messages.receive(line)
    return line


def main(folder: Path, address: str, *, is_lab: bool) -> None:
    """Serve until killed."""
    signal.signal(signal.SIGTERM, lambda _number, _frame: os._exit(0))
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

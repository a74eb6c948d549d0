"""Applies network fault rules on each host, for labs whose network bridge Outlast does not own, as with Docker.

The rules are stored here, and each host's agent enforces them in its own network namespace (see host_network.py).
The hosts are updated one after another within a few milliseconds. A change is therefore not atomic, whereas the drop
rules on Outlast's own bridge change in one transaction.
"""

from __future__ import annotations

import errno
import os
import socket
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path
from typing import Final, NoReturn

from outlast._internal.lab.hosts.agent import messages
from outlast._internal.lab.hosts.agent.kernel_support import KernelSupport
from outlast._internal.lab.hosts.agent.messages import INIT_SOCKET, WIRES_SOCKET
from outlast._internal.lab.hosts.agent.probing import ConnectionsWanted
from outlast._internal.lab.hosts.agent.request_server import RequestServer
from outlast._internal.lab.hosts.agent.rule_table import RuleTable
from outlast._internal.lab.net.rtnetlink import RtNetlink

_OFF: Final = (errno.ECONNREFUSED, errno.ENOENT, errno.ECONNRESET, errno.EPIPE)
_ANSWER_TIMEOUT_S: Final = 5.0


@dataclass(frozen=True, slots=True)
class RemoteHost:
    """A lab host that is controlled by sending requests to the agent process that runs on it.

    Implements ``lab.hosts.agent.probing.ProbedHost``.
    """

    name: str
    address: str
    agent: Path

    @property
    def handles(self) -> tuple[int, ...]:
        """The file descriptors that are kept open for this host: none, because each request makes a new connection."""
        return ()

    def ask(self, message: messages.Message) -> tuple[messages.Message, list[int]]:
        """Send a request to the host's agent. Raises OSError, with errno ESRCH if the host is off."""
        try:
            return messages.exchange(self.agent, message, _ANSWER_TIMEOUT_S)
        except OSError as error:
            if error.errno in _OFF:
                raise OSError(errno.ESRCH, f"{self.name} is powered off") from error
            raise

    def open_receiver(self, port: int, *, stream: bool) -> tuple[socket.socket, bool]:
        """Return a receiver socket in the host's network namespace, and whether ``port`` was free."""
        reply, fds = self.ask({"op": "own_socket", "port": port, "stream": stream, "receives": True})
        return socket.socket(fileno=fds[0]), bool(reply["is_free"])

    def open_sender(self, port: int, *, stream: bool) -> socket.socket:
        """Return a sender socket in the host's network namespace."""
        _reply, fds = self.ask({"op": "own_socket", "port": port, "stream": stream, "receives": False})
        return socket.socket(fileno=fds[0])

    def checksum_errors(self) -> int:
        """Return the number of UDP datagrams that the host has dropped because of a bad checksum."""
        return int(str(self.ask({"op": "own_errors"})[0]["count"]))

    def addresses_in_use(self) -> set[str]:
        """Return only the host's own address, because a container never holds a virtual IP."""
        return {self.address}

    def connections(self, wanted: ConnectionsWanted) -> list[str]:
        """Return the host's matching connections, resetting them if ``wanted.breaks`` is set."""
        connections = self.ask({"op": "own_connections", **wanted.to_message()})[0]["connections"]
        return [str(connection) for connection in connections] if isinstance(connections, list) else []


class SpreadRules(RuleTable):
    """Stores a lab's network fault rules, and sends each host the rules that involve that host.

    It is used when Outlast does not own the lab's network bridge, and so cannot apply the rules there.

    Args:
        folder: The lab's directory.
    """

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._hosts: dict[str, RemoteHost] = {}
        self._sent: dict[str, list[object]] = {}

    def serve(self) -> NoReturn:
        """Serve until killed."""
        super().__init__(KernelSupport(RtNetlink(), on_bridge=False))
        server = RequestServer(messages.listen(self._folder / WIRES_SOCKET))
        server.handlers = {
            "attach": lambda message, _fds, _caller: self._attach(
                str(message["host"]), str(message["address"])
            ),
            "link": lambda message, _fds, _caller: self._link(str(message["address"]), bool(message["up"])),
        }
        self.serve_on(server)
        server.serve_forever()
        os._exit(1)

    def _attach(self, name: str, address: str) -> messages.Message:
        """Register a host that has been powered on, and apply the active rules to it."""
        self._hosts[address] = RemoteHost(name, address, self._folder / "hosts" / name / INIT_SOCKET)
        self._sent.pop(address, None)
        self._update_kernel()
        return {}

    def _link(self, address: str, up: bool) -> messages.Message:
        """Connect or disconnect a host's network link. The reply's ``found`` is false if the host is off."""
        try:
            self._host(address).ask({"op": "own_cable", "plugged": up})
        except (OSError, ValueError) as error:
            if isinstance(error, OSError) and error.errno != errno.ESRCH:
                raise
            return {"found": False}
        return {"found": True}

    def _update_kernel(self) -> None:
        rules = self._support.assign(self._rules.values())
        for address, host in self._hosts.items():
            mine: list[object] = [
                rule.to_document()
                for rule in rules
                if address in rule.sources or address in rule.destinations
            ]
            if self._sent.get(address, []) == mine:
                continue
            try:
                host.ask({"op": "own_rules", "rules": mine})
                self._sent[address] = mine
            except OSError as error:
                if error.errno != errno.ESRCH:
                    raise
                self._sent.pop(address, None)  # the host is off, so its rules are gone

    def _died(self) -> set[int]:
        died: set[int] = set()
        for host in self._probed(self._sent):
            ids = host.ask({"op": "own_died"})[0]["ids"]
            died |= set(ids) if isinstance(ids, list) else set()
        return died

    def _probed(self, addresses: Collection[str]) -> list[RemoteHost]:
        hosts = []
        for host in (host for host in self._hosts.values() if host.address in addresses):
            try:
                host.ask({"op": "ping"})
                hosts.append(host)
            except OSError as error:
                if error.errno != errno.ESRCH:
                    raise
        return hosts

    def _host(self, address: str) -> RemoteHost:
        if address not in self._hosts:
            raise ValueError(f"no host with address {address} has been started")
        return self._hosts[address]

"""Who uses a machine's network, as ``network_survey.py`` reports it."""

from __future__ import annotations

import inspect
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from pydantic import TypeAdapter

from outlast._internal.lab.hosts.attached import network_survey
from outlast._internal.lab.hosts.attached.transport import RemoteAgentClient

_SURVEY_S: Final = 30.0


@dataclass(frozen=True, slots=True)
class OpenSocket:
    """A TCP connection or a UDP socket. An address that is not fixed is "", and such a port is 0."""

    inode: int
    uid: int
    protocol: str
    local: str
    local_port: int
    remote: str
    remote_port: int
    is_inbound: bool


@dataclass(frozen=True, slots=True)
class SocketOwner:
    """A process, with the inodes of its sockets, and the device files and tun interfaces that it has open."""

    pid: int
    name: str
    sockets: frozenset[int]
    devices: frozenset[str]


@dataclass(frozen=True, slots=True)
class MountedFilesystem:
    """A mount, with the server and the port that its options name, if any."""

    path: str
    kind: str
    server: str
    port: int


@dataclass(frozen=True, slots=True)
class NextHop:
    """How packets leave for an address. ``kind`` is the device's type in ip-link(8), or "" for hardware."""

    device: str = ""
    kind: str = ""
    gateway: str = ""
    source: str = ""


@dataclass(frozen=True, slots=True)
class NetworkUse:
    """A machine's sockets, their owners and their routes.

    Attributes:
        socket_pairs: The inodes of connected Unix sockets without a name, which join a program to its helper.
        neighbours: The addresses in the ARP cache.
    """

    sockets: list[OpenSocket]
    processes: list[SocketOwner]
    socket_pairs: list[tuple[int, int]]
    mounts: list[MountedFilesystem]
    routes: dict[str, NextHop]
    neighbours: list[str]
    has_ipsec: bool

    def sockets_of(self, processes: Iterable[SocketOwner]) -> list[OpenSocket]:
        """Return the sockets of some processes and of their helpers, such as the ssh that sshfs runs."""
        inodes = {inode for process in processes for inode in process.sockets}
        other_ends = {peer for inode, peer in self.socket_pairs if inode in inodes}
        for process in self.processes:
            if process.sockets & other_ends:
                inodes |= process.sockets
        return [socket for socket in self.sockets if socket.inode in inodes]

    def kernel_sockets(self, protocol: str) -> list[OpenSocket]:
        """Return the sockets that belong to no process."""
        owned = {inode for process in self.processes for inode in process.sockets}
        unowned = (socket for socket in self.sockets if socket.inode not in owned and socket.uid == 0)
        return [socket for socket in unowned if socket.protocol == protocol]

    def is_local(self, address: str) -> bool:
        """Return whether an address is the machine's own."""
        return self.routes.get(address, NextHop()).device == "lo"


_PARSER: Final = TypeAdapter(NetworkUse)


async def network_use(agent: RemoteAgentClient, destinations: list[str]) -> NetworkUse:
    """Survey an agent's machine, including its routes to ``destinations``. Raises HostError."""
    source = inspect.getsource(network_survey)
    return _PARSER.validate_python(
        await agent.ask("survey", _SURVEY_S, source=source, destinations=destinations)
    )

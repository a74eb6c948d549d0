"""Measures the network between lab hosts by sending test traffic from sockets in their network namespaces.

Each measurement (a probe) runs in a forked child of the helper process that manages the lab's network.
"""

from __future__ import annotations

import errno
import os
import socket
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from typing import Final, Protocol

from outlast._internal.lab.hosts.agent import messages
from outlast._internal.lab.hosts.agent.children import run_in_child
from outlast._internal.lab.hosts.agent.request_server import answer
from outlast._internal.lab.net import probe, sockets
from outlast._internal.lab.net.sockets import TcpConnection

CONNECTIONS_SHOWN: Final = 1000  # limits the connections listed, so that a reply fits in one message


class ProbedHost(Protocol):
    """A host in whose network namespace sockets can be opened. Access to a host that is off raises OSError."""

    @property
    def address(self) -> str:
        """The host's IP address in the lab."""
        ...

    @property
    def handles(self) -> tuple[int, ...]:
        """The file descriptors that a forked child must keep open to reach the host."""
        ...

    def open_receiver(self, port: int, *, stream: bool) -> tuple[socket.socket, bool]:
        """Call this module's ``open_receiver`` in the host's network namespace."""
        ...

    def open_sender(self, port: int, *, stream: bool) -> socket.socket:
        """Call this module's ``open_sender`` in the host's network namespace."""
        ...

    def checksum_errors(self) -> int:
        """Return the number of UDP datagrams that the host has dropped because of a bad checksum."""
        ...

    def addresses_in_use(self) -> set[str]:
        """Return the host's addresses that have connections, including any virtual IP that it holds."""
        ...

    def connections(self, wanted: ConnectionsWanted) -> list[str]:
        """Call this module's ``own_connections`` in the host's network namespace."""
        ...


@dataclass(frozen=True, slots=True)
class Ends:
    """The two ends of a one-way probe.

    Attributes:
        port: The destination port, or 0 for any free port.
    """

    source: ProbedHost
    destination: ProbedHost
    port: int


def measure(message: messages.Message, ends: Sequence[Ends]) -> messages.Message:
    """Run the network measurement that a message requests, on each link in ``ends``.

    The reply's ``found`` list has one result for each link. If a link could not be measured, for example
    because a host is off, its result contains an ``error``. Raises ValueError if the request is invalid.
    """
    stream = message["kind"] == "converse"
    answers: list[messages.Message] = [{} for _ in ends]
    with ExitStack() as opened:
        pairs: dict[int, tuple[socket.socket, socket.socket]] = {}
        errors: dict[int, int] = {}
        for place, way in enumerate(ends):
            try:
                pairs[place] = _open(opened, way, stream=stream)
                errors[place] = way.destination.checksum_errors()
            except OSError as error:
                pairs.pop(place, None)
                answers[place] = messages.Failure.of(error).to_message()
        for place, document in _carry_out(message, pairs).items():
            try:
                corrupted = ends[place].destination.checksum_errors() - errors[place]
                answers[place] = {**document, "corrupted": corrupted}
            except OSError as error:
                answers[place] = messages.Failure.of(error).to_message()
    return {"found": answers}


def _open(opened: ExitStack, ends: Ends, *, stream: bool) -> tuple[socket.socket, socket.socket]:
    """Open and return a sender socket on the source host and a receiver socket on the destination host."""
    far, is_free = ends.destination.open_receiver(ends.port, stream=stream)
    opened.enter_context(far)
    # A fault's rule for a port matches both the source port and the destination port. If a server already uses the
    # port on the destination, bind the sender to that port, so that the rule still matches the probe.
    near = ends.source.open_sender(0 if is_free else ends.port, stream=stream)
    return opened.enter_context(near), far


def open_receiver(address: str, port: int, *, stream: bool) -> tuple[socket.socket, bool]:
    """Open a receiver socket in the current network namespace. Return it, and whether ``port`` was free.

    If the port is in use, the socket is bound to any free port instead.
    """
    far = socket.socket(socket.AF_INET, socket.SOCK_STREAM if stream else socket.SOCK_DGRAM)
    try:
        is_free = _bind(far, address, port)
        if not is_free:
            far.bind((address, 0))
        if stream:
            far.listen(1)
    except OSError:
        far.close()
        raise
    return far, is_free


def open_sender(address: str, port: int, *, stream: bool) -> socket.socket:
    """Open a sender socket in the current network namespace. Raises OSError if the port is in use."""
    near = socket.socket(socket.AF_INET, socket.SOCK_STREAM if stream else socket.SOCK_DGRAM)
    if not _bind(near, address, port):
        near.close()
        raise OSError(errno.EADDRINUSE, f"port {port} is in use at both ends and cannot be probed")
    return near


def _bind(sock: socket.socket, address: str, port: int) -> bool:
    """Bind a socket. Return False if the port is in use."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    try:
        sock.bind((address, port))
    except OSError as error:
        if error.errno == errno.EADDRINUSE:
            return False
        raise
    return True


@dataclass(frozen=True, slots=True)
class ConnectionsWanted:
    """A filter that selects established TCP connections between two groups of addresses.

    Attributes:
        ports: A connection matches if either of its ends has one of these ports. If empty, all ports match.
        breaks: Whether to reset the matching connections as well as list them.
    """

    sources: frozenset[str]
    destinations: frozenset[str]
    ports: frozenset[int]
    breaks: bool

    @classmethod
    def read(cls, message: messages.Message) -> ConnectionsWanted:
        """Parse the filter from a request. Raises ValueError."""
        sources, destinations, ports = message["sources"], message["destinations"], message["ports"]
        if not isinstance(sources, list) or not isinstance(destinations, list) or not isinstance(ports, list):
            raise ValueError("the net_connections request requires sources, destinations and ports")
        return cls(frozenset(sources), frozenset(destinations), frozenset(ports), bool(message["breaks"]))

    def to_message(self) -> messages.Message:
        return {
            "sources": sorted(self.sources),
            "destinations": sorted(self.destinations),
            "ports": sorted(self.ports),
            "breaks": self.breaks,
        }

    @property
    def addresses(self) -> frozenset[str]:
        """The source and destination addresses together."""
        return self.sources | self.destinations

    def match(self, connection: TcpConnection) -> bool:
        """Return whether a connection matches the filter, in either direction."""
        ends = ((connection.address, connection.peer), (connection.peer, connection.address))
        between = any(a in self.sources and b in self.destinations for a, b in ends)
        return between and (not self.ports or bool(self.ports & {connection.port, connection.peer_port}))


def connections(wanted: ConnectionsWanted, hosts: Sequence[ProbedHost]) -> messages.Message:
    """List the hosts' matching connections without duplicates, resetting them if ``wanted.breaks`` is set.

    If a host is among the sources or the destinations, so is any virtual IP that the host currently holds.
    """
    held = {host.address: host.addresses_in_use() for host in hosts}
    sources, destinations = (
        group.union(*(held.get(address, ()) for address in group))
        for group in (wanted.sources, wanted.destinations)
    )
    wanted = replace(wanted, sources=sources, destinations=destinations)
    seen = dict.fromkeys(connection for host in hosts for connection in host.connections(wanted))
    return {"connections": list(seen)[:CONNECTIONS_SHOWN], "count": len(seen)}


def own_addresses_in_use() -> set[str]:
    """Return the local IPv4 addresses of this network namespace's established connections.

    Loopback addresses are left out, and so are addresses that the namespace no longer holds.
    """
    used = {connection.address for connection in sockets.established()}
    return {address for address in used if not address.startswith("127.") and _is_own(address)}


def _is_own(address: str) -> bool:
    """Return whether this network namespace currently holds an address.

    A connection can outlive its local address, which may have moved to another host.
    """
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as trial:
        try:
            trial.bind((address, 0))
        except OSError:
            return False
    return True


def own_connections(wanted: ConnectionsWanted) -> list[str]:
    """Return the matching connections in this network namespace.

    If ``wanted.breaks`` is set, the connections are reset, and only the successfully reset connections are
    returned.
    """
    return [
        str(connection)
        for connection in sockets.established()
        if wanted.match(connection) and (not wanted.breaks or sockets.destroy(connection))
    ]


def _carry_out(
    message: messages.Message, pairs: Mapping[int, tuple[socket.socket, socket.socket]]
) -> dict[int, messages.Message]:
    def number(key: str) -> float:
        return float(str(message[key]))

    match message["kind"]:
        case "datagrams":
            plan = probe.Plan(
                int(number("count")),
                int(number("interval_ms") * 1e6),
                int(number("patience_ms") * 1e6),
                int(number("size_bytes")),
            )
            ways = {place: probe.ProbedDirection(*pair) for place, pair in pairs.items()}
            if ways:
                probe.measure(list(ways.values()), plan)
            return {place: way.found(plan.count) for place, way in ways.items()}
        case "rate":
            size, duration_ns = int(number("size_bytes")), int(number("duration_ms") * 1e6)
            return {place: probe.measure_rate(*pair, duration_ns, size) for place, pair in pairs.items()}
        case "converse":
            patience_ns = int(number("patience_ms") * 1e6)
            return {place: probe.converse(*pair, patience_ns) for place, pair in pairs.items()}
        case other:
            raise ValueError(f"unknown probe {other!r}")


def in_child(work: Callable[[], messages.Message], caller: socket.socket, keep: tuple[int, ...] = ()) -> None:
    """Fork a child that calls ``work``, sends the result to ``caller``, and exits."""
    if os.fork():
        return

    def reply() -> None:
        try:
            said = work()
        except (OSError, ValueError, KeyError) as error:
            said = messages.Failure.of(error).to_message()
        answer(caller, said)

    run_in_child(reply, (caller.fileno(), *keep))

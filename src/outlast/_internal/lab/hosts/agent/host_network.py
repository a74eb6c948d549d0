"""Manages the network of the host on which this process runs: fault rules, link state and probe sockets.

This is part of a host's agent in runtimes where Outlast does not own the bridge, such as Docker. Every change
is made in the host's own network namespace and disappears with it. The only privilege needed is CAP_NET_ADMIN
in that namespace.
"""

from __future__ import annotations

import os
import socket
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from outlast._internal.lab.hosts.agent import messages, probing, syscalls
from outlast._internal.lab.hosts.agent.bandwidth import Bandwidth
from outlast._internal.lab.hosts.agent.kernel_support import KernelSupport
from outlast._internal.lab.hosts.agent.queues import Queues, jobs
from outlast._internal.lab.hosts.agent.request_server import RequestServer
from outlast._internal.lab.hosts.agent.wired_host import SEGMENTS_MAX, WiredHost
from outlast._internal.lab.net import probe, sockets
from outlast._internal.lab.net.base import Rule
from outlast._internal.lab.net.netlink import Netlink
from outlast._internal.lab.net.rtnetlink import RtNetlink, index_of
from outlast._internal.lab.net.ruleset import (
    cable_table,
    counts_packets,
    host_table,
    pairs,
    sending_classes,
    sending_table,
)

DEVICE: Final = "eth0"


@dataclass(frozen=True, slots=True)
class _OwnHost(WiredHost):
    """The host on which this process runs."""

    @contextmanager
    def network(self) -> Iterator[None]:
        """Do nothing: this process is already in the host's network namespace."""
        yield


class OwnNet:
    """Handles network requests for this host.

    Args:
        address: The host's IP address in the lab.
    """

    def __init__(self, address: str) -> None:
        self._host = _OwnHost(1, socket.gethostname(), address, syscalls.pidfd_open(os.getpid()), DEVICE, 0)
        self._route = RtNetlink()
        self._netlink = Netlink()
        self._support = KernelSupport(self._route, on_bridge=False)
        self._bandwidth = Bandwidth(self._route)
        self._queues = Queues()
        self._single = False

    def serve_on(self, server: RequestServer) -> None:
        """Register handlers for the requests from the lab's network helper process (see per_host_firewall.py)."""
        server.handlers |= {
            "own_rules": lambda message, _fds, _caller: self._obey(message),
            "own_died": lambda _message, _fds, _caller: {
                "ids": sorted({job.rule.id for job in self._queues.dead()})
            },
            "own_cable": lambda message, _fds, _caller: self._plug(bool(message["plugged"])),
            "own_socket": self._socket,
            "own_errors": lambda _message, _fds, _caller: {"count": probe.checksum_errors()},
            "own_connections": lambda message, _fds, _caller: {
                "connections": probing.own_connections(probing.ConnectionsWanted.read(message))[
                    : probing.CONNECTIONS_SHOWN
                ]
            },
        }

    def _plug(self, plugged: bool) -> messages.Message:
        """Connect or disconnect the host's network link.

        A disconnected host stops answering ARP, so its peers soon find the address unreachable, as they would if a
        real server had disappeared.

        Clients outside the lab connect over loopback to Docker's proxy. Those loopback connections would never time
        out, so this method resets the connections that come from outside, if the kernel can.
        """
        if not plugged:
            outside = _gateway()
            for connection in sockets.established():
                if connection.peer == outside and self._support.can_reset:
                    sockets.destroy(connection)
        self._netlink.batch(cable_table(plugged=plugged))
        self._route.answer_neighbours(_index(), answers=plugged)
        return {}

    def _obey(self, message: messages.Message) -> messages.Message:
        """Update this host's packet filter and traffic control to enforce exactly the rules in the message."""
        documents = message["rules"]
        if not isinstance(documents, list):
            raise ValueError("the own_rules request requires a list of rules")
        rules, address = [Rule.from_document(document) for document in documents], self._host.address
        index = _index()
        classes = sending_classes(rules, address)
        self._bandwidth.make(
            classes, dict.fromkeys([rate_class.destination for rate_class in classes] or [address], index)
        )
        single = any(
            counts_packets(rule) and any(source == address for source, _ in pairs(rule)) for rule in rules
        )
        if single != self._single:
            self._route.bundle_segments(index, 1 if single else SEGMENTS_MAX)
            self._single = single
        self._netlink.batch(sending_table(rules, address, DEVICE, index))
        wanted = jobs(rules, replace(self._host, cable=index))
        if wanted:
            self._queues.start(wanted, native=self._support.native_queue)
        self._netlink.batch(host_table(rules, address))
        self._queues.stop_all_but(wanted)
        return {}

    def _socket(self, message: messages.Message, _fds: list[int], caller: socket.socket) -> None:
        """Open a socket on this host for sending or receiving test packets, and pass it to the caller."""
        port, stream, is_free = int(str(message["port"])), bool(message["stream"]), True
        if message["receives"]:
            opened, is_free = self._host.open_receiver(port, stream=stream)
        else:
            opened = self._host.open_sender(port, stream=stream)
        with opened:
            messages.send(caller, {"is_free": is_free}, [opened.fileno()])


def _gateway() -> str:
    """Return the default gateway (the machine's address in the lab's network), or "" if there is none."""
    routes = (line.split() for line in Path("/proc/net/route").read_text().splitlines()[1:])
    gateways = (int(fields[2], 16) for fields in routes if fields[1] == "00000000")
    return next((socket.inet_ntoa(gateway.to_bytes(4, sys.byteorder)) for gateway in gateways), "")


def _index() -> int:
    index = index_of(DEVICE)
    if index is None:
        raise OSError(f"this host has no network device {DEVICE}")
    return index

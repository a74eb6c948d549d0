"""A handle on a lab host, for the helper process that manages the lab's network.

The helper uses it to check whether the host is on, and to enter the host's network namespace.
"""

from __future__ import annotations

import os
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final

from outlast._internal.lab.hosts.agent import probing, syscalls
from outlast._internal.lab.net import probe

SEGMENTS_MAX: Final = 65535
"""The default maximum number of segments that a device combines into one GSO packet."""


@dataclass(frozen=True, slots=True)
class WiredHost:
    """A host that has been connected to the lab's network.

    Attributes:
        life: A serial number that distinguishes one boot of a host from the next. It comes from a lab-wide counter
            that increases whenever a host is connected to the network.
        process: A pidfd of the host's init. Unlike a namespace descriptor, it does not keep the namespace
            alive.
        port: The name of the host's port on the bridge.
        cable: The device index of the other end of the veth pair, which is the host's eth0.
    """

    life: int
    name: str
    address: str
    process: int
    port: str
    cable: int

    @property
    def is_on(self) -> bool:
        """Whether the host's init is running."""
        return is_alive(self.process)

    @property
    def handles(self) -> tuple[int, ...]:
        """The file descriptors that a forked child must keep open to reach the host."""
        return (self.process,)

    def open_receiver(self, port: int, *, stream: bool) -> tuple[socket.socket, bool]:
        """Return a receiver socket in the host's network namespace, and whether ``port`` was free."""
        with self.network():
            return probing.open_receiver(self.address, port, stream=stream)

    def open_sender(self, port: int, *, stream: bool) -> socket.socket:
        """Return a sender socket in the host's network namespace."""
        with self.network():
            return probing.open_sender(self.address, port, stream=stream)

    def checksum_errors(self) -> int:
        """Return the number of UDP datagrams that the host has dropped because of a bad checksum."""
        with self.network():
            return probe.checksum_errors()

    def addresses_in_use(self) -> set[str]:
        """Return the host's addresses that have connections, including any virtual IP that it holds."""
        with self.network():
            return probing.own_addresses_in_use()

    def connections(self, wanted: probing.ConnectionsWanted) -> list[str]:
        """Return the host's matching connections, resetting them if ``wanted.breaks`` is set."""
        with self.network():
            return probing.own_connections(wanted)

    @contextmanager
    def network(self) -> Iterator[None]:
        """Run the ``with`` block in the host's network namespace. Raises OSError (ESRCH) if the host is off."""
        now = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        try:
            try:
                syscalls.setns(self.process, syscalls.CLONE_NEWNET)
            except ProcessLookupError as error:
                raise OSError(error.errno, f"{self.name} is powered off") from error
            try:
                yield
            finally:
                syscalls.setns(now, syscalls.CLONE_NEWNET)
        finally:
            os.close(now)


def is_alive(process: int) -> bool:
    """Return whether the process that a pidfd refers to still exists."""
    try:
        syscalls.pidfd_send_signal(process, 0)
    except ProcessLookupError:
        return False
    return True

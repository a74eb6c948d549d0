"""A host as the wires process knows it: how to tell whether it is on, and how to get into its network namespace."""

from __future__ import annotations

import os
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final

from outlast.hosts.agent import probing, syscalls
from outlast.net import probe

SEGMENTS_MAX: Final = 65535
"""How many segments a device bundles unless told otherwise."""


@dataclass(frozen=True, slots=True)
class WiredHost:
    """A host that has been wired.

    life: how many hosts have been wired by then, which tells one life of a host from its next. process: its
    init as a pidfd, which holds no namespace alive. port: its device on the bridge; cable: the index of the
    other end, its eth0.
    """

    life: int
    name: str
    address: str
    process: int
    port: str
    cable: int

    @property
    def is_on(self) -> bool:
        """Whether its init lives."""
        return is_alive(self.process)

    @property
    def handles(self) -> tuple[int, ...]:
        """The descriptors by which it is reached."""
        return (self.process,)

    def open_receiver(self, port: int, *, stream: bool) -> tuple[socket.socket, bool]:
        """Return a socket of its network that others can send to; see outlast.hosts.agent.probing."""
        with self.network():
            return probing.open_receiver(self.address, port, stream=stream)

    def open_sender(self, port: int, *, stream: bool) -> socket.socket:
        """Return a socket of its network to send from."""
        with self.network():
            return probing.open_sender(self.address, port, stream=stream)

    def checksum_errors(self) -> int:
        """Return how many packets its kernel has dropped for a wrong checksum."""
        with self.network():
            return probe.checksum_errors()

    def addresses_in_use(self) -> set[str]:
        """Return the addresses at which it has connections."""
        with self.network():
            return probing.own_addresses_in_use()

    def connections(self, wanted: probing.ConnectionsWanted) -> list[str]:
        """Return those of its connections that are wanted."""
        with self.network():
            return probing.own_connections(wanted)

    @contextmanager
    def network(self) -> Iterator[None]:
        """Be in its network namespace for a while. Raises OSError (ESRCH) when it is off."""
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
    """Whether the process behind a pidfd lives."""
    try:
        syscalls.pidfd_send_signal(process, 0)
    except ProcessLookupError:
        return False
    return True

"""The interface of the asyncio clients that run a workload over a plugin's own protocol, such as Kafka's.

``protocol_worker.py`` drives such clients. A plugin provides a client by listing a ``ClientFactory`` in
``Plugin.clients`` under the name ``"WORKLOAD/PROTOCOL"``. PROTOCOL is the ``kind`` of the workload's route, the
named endpoint through which its clients reach the cluster.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from typing import NamedTuple, Protocol, runtime_checkable

from outlast._internal.drill.workloads.base import Invocation
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.results.history.op import I64, Outcome

LIBPQ = "libpq"


class Reply(NamedTuple):
    """The result of an operation.

    Attributes:
        outcome: OK if it was acknowledged, FAIL only if it certainly did not happen, and otherwise INFO
            (unknown).
        told: The result of a read. An integer becomes the operation's value, a string becomes its JSON
            payload, and None leaves both unchanged.
        node: The node that answered, or "" if that is unknown.
        lsn: The operation's position in the system's log, or 0 if that is unknown.
        error: Why the operation was not acknowledged.
        keep: Whether the connection can be used for another operation.
    """

    outcome: Outcome
    told: int | str | None = None
    node: str = ""
    lsn: int = 0
    error: str = ""
    keep: bool = True


class ProtocolClient(Protocol):
    """A client that runs one operation at a time."""

    async def connect(self) -> None:
        """Connect to the node that serves requests. The caller applies the timeout.

        Raises:
            OSError: The connection failed. The message should name what was tried.
        """
        ...

    async def call(self, call: Invocation) -> Reply:
        """Send one operation without retrying it. After an OSError or a timeout, its outcome is unknown."""
        ...

    def close(self) -> Awaitable[None] | None:
        """Close the connections. ``connect`` may be called again afterwards. This method may be ``async``."""
        ...


async def close_client(client: ProtocolClient) -> None:
    """Close a client. An asynchronous close is limited to one second, because the peer may be gone."""
    if (closing := client.close()) is not None:
        import asyncio  # imported late, because workers without an event loop also load this module

        with suppress(OSError):
            await asyncio.wait_for(closing, 1.0)


@runtime_checkable
class Routed(Protocol):
    """A workload that names the route (one of the cluster's client endpoints) to which its clients connect."""

    @property
    def name(self) -> str:
        """The workload's name."""
        ...

    @property
    def route(self) -> str:
        """The name of the cluster endpoint to which the clients connect, such as ``log-primary``."""
        ...


Contents = Mapping[str, I64]
"""The data that is read back from the cluster at the end of a run.

The entry with the workload's name holds all values, sorted. Any other entries hold more data for its checks.
"""


class ClientFactory(NamedTuple):
    """The client implementation of one workload for one protocol.

    Attributes:
        make: A function that creates a client from the worker's configuration and the client's number. It raises
            ValueError for an invalid DSN.
        read: A function that reads the workload's data back at the end of a run, and raises OSError if it fails. In
            a lab, it runs on the clients' host. If this is None, only the recorded operations are checked.
        is_default: Whether ``outlast load --bootstrap`` uses this protocol for the workload by default.
        durability: What an acknowledgement guarantees. The report of ``outlast load`` displays this text.
        check_config: A function that raises ConfigError for an invalid ``--client-config`` file. If this is None,
            that option is rejected.
    """

    make: Callable[[WorkerConfig, int], ProtocolClient]
    read: Callable[[WorkerConfig], Awaitable[Contents]] | None = None
    is_default: bool = False
    durability: str = "majority"
    check_config: Callable[[str], object] | None = None


def addresses_of(dsn: str) -> list[tuple[str, int]]:
    """Parse ``host:port,host:port`` into (host, port) pairs. An IPv6 host is written in brackets.

    Raises:
        ValueError: A part is not an address. The message names it.
    """
    addresses = []
    for part in dsn.split(","):
        host, colon, port = part.strip().rpartition(":")
        if not colon or not host or not port.isdigit() or not 0 < int(port) < 65536:
            raise ValueError(f"expected HOST:PORT, got {part.strip()!r}")
        addresses.append((host.strip("[]"), int(port)))
    return addresses

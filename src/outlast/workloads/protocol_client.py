"""The interface of an asyncio client for a routed workload.

``protocol_worker.py`` drives such clients. A plugin offers one by listing a ``ClientFactory`` under ``clients``, as
``"WORKLOAD/PROTOCOL"``. The protocol is the kind of the route that the system gives the workload.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from typing import NamedTuple, Protocol, runtime_checkable

from outlast.history.op import I64, Outcome
from outlast.workloads.base import Invocation
from outlast.workloads.config import WorkerConfig

LIBPQ = "libpq"


class Reply(NamedTuple):
    """How an op ended.

    Args:
        outcome: OK if it was acknowledged, FAIL only if it certainly did not happen, and otherwise INFO (unknown).
        told: What a read saw. An integer becomes the op's value, a string its JSON payload, and None leaves both.
        node: The node that answered, or "" if that is unknown.
        lsn: The op's position in the system's log, or 0 if that is unknown.
        error: Why it was not acknowledged.
        keep: Whether the connection can be used for another op.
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
        """Connect to the node that serves. Raises OSError, naming what was tried. The caller sets the timeout."""
        ...

    async def call(self, call: Invocation) -> Reply:
        """Send one op, once, and return how it ended. After an OSError or a timeout its outcome is unknown."""
        ...

    def close(self) -> Awaitable[None] | None:
        """Drop the connections; ``connect`` may follow. It may be ``async``."""
        ...


async def close_client(client: ProtocolClient) -> None:
    """Close a client. One that closes asynchronously is given a second, because its peer may be gone."""
    if (closing := client.close()) is not None:
        import asyncio  # here: workers without an event loop import this module too

        with suppress(OSError):
            await asyncio.wait_for(closing, 1.0)


@runtime_checkable
class Routed(Protocol):
    """A workload that is sent over a route of its own."""

    @property
    def name(self) -> str:
        """The workload's name."""
        ...

    @property
    def route(self) -> str:
        """The name of the route among the cluster's (``log-primary``)."""
        ...


Contents = Mapping[str, I64]
"""What a final read found: all values, sorted, under the workload's name, and whatever else its checks need."""


class ClientFactory(NamedTuple):
    """How one workload speaks one protocol.

    Args:
        make: Returns a client from the worker's configuration and the client's number. A ValueError refuses the DSN.
        read: The final read, which runs on the clients' host. It raises OSError if it fails. Without one, the
            workload is judged by its ops alone.
        is_default: Whether ``outlast load --bootstrap`` uses this protocol for the workload unless told otherwise.
        durability: What an acknowledgement promises, for the report of such a load.
        check_config: Raises ConfigError for a bad ``--client-config`` file. Without one, that option is refused.
    """

    make: Callable[[WorkerConfig, int], ProtocolClient]
    read: Callable[[WorkerConfig], Awaitable[Contents]] | None = None
    is_default: bool = False
    durability: str = "majority"
    check_config: Callable[[str], object] | None = None


def addresses_of(dsn: str) -> list[tuple[str, int]]:
    """Return the (host, port) pairs of ``host:port,host:port``; an IPv6 host stands in brackets.

    Raises ValueError naming a part that is not an address.
    """
    addresses = []
    for part in dsn.split(","):
        host, colon, port = part.strip().rpartition(":")
        if not colon or not host or not port.isdigit() or not 0 < int(port) < 65536:
            raise ValueError(f"expected HOST:PORT, got {part.strip()!r}")
        addresses.append((host.strip("[]"), int(port)))
    return addresses

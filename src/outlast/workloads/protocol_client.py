"""The interface of an asyncio client for a routed workload.

``protocol_worker.py`` drives such clients. A plugin offers one by listing a ``ClientFactory`` under ``clients``, as
``"WORKLOAD/PROTOCOL"``. The protocol is the kind of the route that the system gives the workload.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import NamedTuple, Protocol, runtime_checkable

from outlast.history.op import I64, Outcome
from outlast.workloads.base import Invocation
from outlast.workloads.config import WorkerConfig

LIBPQ = "libpq"


class Reply(NamedTuple):
    """How an op ended. outcome: see ``outcome.py`` for the rule: FAIL only where it certainly did not happen.

    told: what a read saw: an integer is the op's value, text its payload as JSON, None leaves it as it is. node: who
    answered, "" unknown. lsn: where it stands, 0 unknown. keep: whether the connection is good for another op.
    """

    outcome: Outcome
    told: int | str | None = None
    node: str = ""
    lsn: int = 0
    error: str = ""
    keep: bool = True


class ProtocolClient(Protocol):
    """One client: one op at a time."""

    async def connect(self) -> None:
        """Find who serves, and connect. Raises OSError saying what was tried; the caller bounds its time."""
        ...

    async def call(self, call: Invocation) -> Reply:
        """Send one op and return how it ended. An OSError leaves it unknown, as does the caller's time-out."""
        ...

    def close(self) -> None:
        """Drop the connections; connect may follow."""
        ...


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
"""What a load left behind, by name: under the workload's own all its values, sorted; see the workload for others."""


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

    Raises ValueError naming the part that is none.
    """
    addresses = []
    for part in dsn.split(","):
        host, colon, port = part.strip().rpartition(":")
        if not colon or not host or not port.isdigit() or not 0 < int(port) < 65536:
            raise ValueError(f"{part.strip()!r} is not HOST:PORT")
        addresses.append((host.strip("[]"), int(port)))
    return addresses

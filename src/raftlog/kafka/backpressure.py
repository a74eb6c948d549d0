"""Back-pressure: how much a node holds for its clients, and whose next request waits until it holds less.

    unread      answers that a client does not read, once they are more than its socket takes
    arriving    requests of which only a part is here

A request that has to wait stays in its client's socket, so that TCP slows this client down and nobody else. Whoever
reads what it is sent is never made to wait for those who do not, but gets smaller answers while the node is full. If
that is not enough, the connection that has left answers unread for longest is closed.
"""

from __future__ import annotations

from collections import Counter
from typing import Final, Protocol

from raftlog.config import KafkaSettings

SMALL_BYTES: Final = 64 << 10
"""A request up to this long arrives without leave."""
_EXCESS_BYTES_MAX: Final = 256 << 20
"""Beyond the bound for all: a client that has nothing unread is answered, and the answer may be one large batch."""


class Client(Protocol):
    """A connection as it is counted here. host: where it comes from. unread, arriving: bytes, as above."""

    host: str
    unread: int
    arriving: int

    def abort(self) -> None:
        """Hang up, and drop what it has not read."""


class Backpressure:
    """What is held for all clients of a node, by whichever listener they came. settings: the bounds."""

    def __init__(self, settings: KafkaSettings) -> None:
        self.settings = settings
        self.connections: Counter[str] = Counter()
        """How many there are from each host."""
        self.unread = self.arriving = 0
        self.held = 0
        """Connections that are not read from at present."""
        self._unread_by_host: Counter[str] = Counter()
        self._lagging: dict[Client, None] = {}
        """The clients with unread answers, by how long they have had some."""

    @property
    def is_full(self) -> bool:
        """Whether more is unread in all than may be."""
        return self.unread > self.settings.unread_bytes_max

    def connected(self, client: Client) -> bool:
        """Count a connection; return whether it may stay."""
        self.connections[client.host] += 1
        bound = self.settings.connections_per_client_max
        return self.connections.total() <= self.settings.connections_max and (
            not bound or self.connections[client.host] <= bound
        )

    def disconnected(self, client: Client) -> None:
        """Forget a connection and all that was held for it."""
        self.note_unread(client, 0)
        self.arrived(client)
        self.connections[client.host] -= 1
        if not self.connections[client.host]:
            del self.connections[client.host]

    def note_unread(self, client: Client, size: int) -> None:
        """Note how many bytes of answers wait for a client now."""
        change = size - client.unread
        if change:
            client.unread = size
            self.unread += change
            self._unread_by_host[client.host] += change
            if not self._unread_by_host[client.host]:
                del self._unread_by_host[client.host]
            if size:
                self._lagging[client] = None
            else:
                del self._lagging[client]
            while change > 0 and self.unread > self.settings.unread_bytes_max + _EXCESS_BYTES_MAX:
                self.note_unread(slowest := next(iter(self._lagging)), 0)
                slowest.abort()

    def admits(self, client: Client) -> bool:
        """Whether a client's next request may be taken."""
        bounds = self.settings
        return not client.unread or (
            client.unread <= bounds.unread_bytes_per_connection_max
            and self._unread_by_host[client.host] <= bounds.unread_bytes_per_client_max
            and self.unread <= bounds.unread_bytes_max
        )

    def lets_arrive(self, client: Client, size: int) -> bool:
        """Whether a request of so many bytes may be received now. One that may is received whole: no two can block
        each other half-way."""
        if size <= SMALL_BYTES or client.arriving:
            return True
        if self.arriving and self.arriving + size > self.settings.arriving_bytes_max:
            return False
        client.arriving = size
        self.arriving += size
        return True

    def arrived(self, client: Client) -> None:
        """Note that a client's request is here, or never will be."""
        self.arriving -= client.arriving
        client.arriving = 0

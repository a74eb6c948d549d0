"""Simulates the clients of the ``append`` workload. Their writes are computed lazily in batches, not one by one."""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import Final, NamedTuple

from outlast._internal.drill.workloads.config import CLIENT_HOST
from outlast._internal.postgres.servers.settings import POSTGRES_PORT
from outlast._internal.systems.patroni.simulation.model.environment import Surroundings
from outlast._internal.systems.patroni.simulation.model.postgres import Branch, VirtualServer
from outlast._internal.systems.patroni.simulation.model.replication import Replication
from outlast._internal.systems.patroni.simulation.model.scheduler import VirtualProcess

WRITE_BYTES: Final = 168
"""The WAL bytes that one insert writes: the row, its index entry and the commit record."""
_WAL_WRITER_DELAY_S: Final = 0.2


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkerSpec:
    """A group of clients that share a write rate.

    Attributes:
        node: The only node that the clients connect to, or None if they connect to whichever node is the primary.
    """

    node: str | None
    clients: int
    rate_per_s: float
    connect_timeout_s: float
    query_timeout_s: float
    tcp_user_timeout_s: float
    retry_max_s: float


class Writes(NamedTuple):
    """A batch of ``size`` consecutive writes that one worker sent at its rate, from ``start_lsn`` onwards."""

    worker: WorkerSpec
    branch: Branch
    start_lsn: int
    size: int
    first_sent: float
    first_acked: float
    last_acked: float


class VirtualWorker:
    """A simulated group of clients that connect to, write to and disconnect from a server together."""

    def __init__(
        self, world: Surroundings, replication: Replication, spec: WorkerSpec, acked: list[Writes]
    ) -> None:
        self._world = world
        self._clock = world.clock
        self._replication = replication
        self._spec = spec
        self._acked = acked
        self._hosts = [replication.servers[spec.node]] if spec.node else list(replication.servers.values())
        self._due = self._clock.now + self._clock.rng.random() / spec.rate_per_s
        self._server: VirtualServer | None = None
        self._backend: VirtualProcess | None = None
        self._waiting: list[Writes] = []
        self._is_connecting = False
        self._stalls = 0
        self.follows = spec.node is None
        self.is_sending = False
        self.is_acked = False
        self._connect()

    def advance(self) -> bool:
        """Send the writes that have become due. Return whether any were sent."""
        now, spec, server, first = self._clock.now, self._spec, self._server, self._due
        if now < first or server is None:
            return False
        count = int((now - first) * spec.rate_per_s) + 1
        self._due = first + count / spec.rate_per_s
        if not self.is_acked:
            count = min(count, spec.clients - sum(writes.size for writes in self._waiting))
            if not count:
                return False
        last = first + (count - 1) / spec.rate_per_s
        commit = self._world.cluster.synchronous_commit[server.name]
        server.write(count * WRITE_BYTES, flush=commit != "off")
        if commit == "off":
            unflushed = min(count, math.ceil(now % _WAL_WRITER_DELAY_S * spec.rate_per_s))
            server.lsn = max(server.lsn, server.inserted - unflushed * WRITE_BYTES)
        writes = Writes(spec, server.branch, server.inserted - count * WRITE_BYTES, count, first, first, last)
        (self._acked if self.is_acked else self._waiting).append(writes)
        return True

    def refresh(self) -> None:
        """React to a change in the server or in the network path to it."""
        server, backend = self._server, self._backend
        if server is None or backend is None:
            self._plan_connection()
            return
        is_connected = self._reaches(server)
        if is_connected and not (backend.is_alive and server.phase == "up"):
            self._disconnect()
            return
        was_sending, was_acked = self.is_sending, self.is_acked
        self.is_sending = is_connected and backend.is_running
        waits = self._world.cluster.synchronous_commit[server.name] not in ("off", "local")
        self.is_acked = self.is_sending and (not waits or self._replication.confirms_commits(server))
        now = self._clock.now
        if self.is_sending and not was_sending and self._due < now:
            self._due += math.ceil((now - self._due) * self._spec.rate_per_s) / self._spec.rate_per_s
        if self.is_acked and not was_acked:
            self._stalls += 1
            self._acked += [writes._replace(first_acked=now, last_acked=now) for writes in self._waiting]
            self._waiting = []
        elif was_acked and not self.is_acked:
            self._time_out(is_connected=is_connected)

    def _reaches(self, server: VirtualServer) -> bool:
        return self._world.network.connects(CLIENT_HOST, server.name, POSTGRES_PORT)

    def _writable(self) -> VirtualServer | None:
        for server in self._hosts:
            if not server.in_recovery and server.accepts and self._reaches(server):
                return server
        return None

    def _time_out(self, *, is_connected: bool) -> None:
        """Schedule a disconnect in case the next write gets no response within the client's timeout."""
        spec, stall = self._spec, self._stalls
        timeout_s = min(spec.query_timeout_s, math.inf if is_connected else spec.tcp_user_timeout_s)

        def give_up() -> None:
            if stall == self._stalls:
                self._world.advance()
                self._disconnect()

        if timeout_s != math.inf:
            self._clock.after(max(0.0, self._due - self._clock.now) + timeout_s, give_up)

    def _disconnect(self) -> None:
        self._server = self._backend = None
        self.is_sending = self.is_acked = False
        self._waiting = []
        self._stalls += 1
        self._plan_connection()

    def _plan_connection(self) -> None:
        """Schedule a connection if a server is writable.

        The delay is random, because the clients may be anywhere in their retry loop over the hosts.
        """
        if self._is_connecting or self._writable() is None:
            return
        spec, rng = self._spec, self._clock.rng
        silent = sum(not (server.answers and self._reaches(server)) for server in self._hosts)
        round_s = spec.retry_max_s + (silent and silent * spec.connect_timeout_s)
        if round_s != math.inf:
            self._is_connecting = True
            self._clock.after(0.01 + round_s * rng.random() / min(spec.clients, 2), self._connect)

    def _connect(self) -> None:
        self._world.advance()
        self._is_connecting = False
        self._server = self._writable()
        if self._server is not None:
            self._backend = self._server.process
            self.refresh()
            if not self.is_acked:
                self._time_out(is_connected=True)

"""Queries that sample the roles, replication and clocks of PostgreSQL servers, for runs, health checks and faults."""

from __future__ import annotations

import asyncio
import contextlib
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Collection, Hashable
from functools import partial
from typing import Any, Final, cast

import psycopg

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import HostError
from outlast._internal.base.polling import poll_interval_s
from outlast._internal.base.timeout_scaling import scaled, scaled_deadline_ns
from outlast._internal.base.units import NS_PER_S, parse_lsn
from outlast._internal.deployment.formats.standby_names import standby_names
from outlast._internal.lab.interfaces.base import Cluster, ClusterView, NodeView, Role
from outlast._internal.lab.interfaces.kept_probes import probe
from outlast._internal.lab.interfaces.patience import probing
from outlast._internal.lab.interfaces.probes import ObservationSink
from outlast._internal.lab.interfaces.safety import ConfinesLoad
from outlast._internal.postgres.servers import views
from outlast._internal.postgres.servers.commit_watch import CommitSettings, CommitSettingsWatch
from outlast._internal.postgres.servers.commits import FLUSHED_WRITE, WRITE, commits_async
from outlast._internal.postgres.servers.commits import durability as durability
from outlast._internal.postgres.servers.markers import TableMarkers
from outlast._internal.postgres.servers.remote_probe import one_line
from outlast._internal.postgres.servers.restricted_functions import (
    POSITIONS,
    RECEIVER,
    RECOVERY,
    TIMELINES,
    allowed_rows,
    known_refused,
)
from outlast._internal.postgres.servers.timeline_marks import sees_replication, with_marked_timeline
from outlast._internal.postgres.servers.views import Connection, fetch_within, within
from outlast._internal.postgres.servers.writable import STALL_S, WriteWatch
from outlast._internal.results.history.history import NO_POSITION, NodeObservation

RECONNECT_S: Final = 0.2
LAGS_EVERY_NS: Final = NS_PER_S // 2
_CASCADES_EVERY_NS: Final = 3 * NS_PER_S
"""How often a standby that has no standbys of its own is asked whether it has gained one."""
SAMPLE_TIMEOUT_S: Final = 1.0
LOOK_TIMEOUT_S: Final = 2.0
CLOCK_TIMEOUT_S: Final = 5.0
ARRIVAL_S: Final = 2.0
"""How long ``replication_trouble`` waits for its WAL record to reach a server.

The timeout is scaled up on a busy machine.
"""
POLL_S: Final = 0.02
_SERVING: Final = (Role.PRIMARY, Role.STANDBY, Role.READ_ONLY)
_NOT_STREAMED: Final = ("maintenance", "in archive recovery")
_WATCH_EVERY_S: Final = 0.05
"""The poll interval of ``wait_for_change``.

It is short, because the poll watches for a statement that the cluster manager runs in each loop. The manager's session
may move on to another statement within a fraction of a second.
"""


class ProbedServers(ABC):
    """A mixin that implements the capabilities in ``lab.interfaces.probes`` on top of ``connect``."""

    side_logs: tuple[str, ...] = (
        "etcd",
        "consul",
        "zookeeper",
        "haproxy",
        "pgbouncer",
        "keepalived",
        "fault",
        "unsupported",
    )
    toured_workload = "append"
    synchronous_commit = ""
    """The clients' value of synchronous_commit if it is known to differ from the servers' files, or else ""."""
    _prepares_probes = False
    """Whether probes use prepared statements.

    Preparing saves time, because these small status queries cost more to plan than to run, but a pooler may not
    support prepared statements.
    """

    @abstractmethod
    async def connect(
        self, node: str, *, database: str = ..., user: str = ..., timeout_s: float = ...
    ) -> Connection:
        """Connect to a node; see ``HasServers``."""

    async def query_node(
        self, node: str, query: str, timeout_s: float = LOOK_TIMEOUT_S
    ) -> list[tuple[Any, ...]]:
        """Return a query's rows over a new connection. Raises psycopg.Error, HostError, or OSError (timeouts too)."""
        connection = await self.connect(node, timeout_s=timeout_s)
        try:
            return await fetch_within(connection, query, timeout_s)
        finally:
            await connection.close()

    async def probe_node[T](self, node: str, ask: Callable[[Connection], Awaitable[T]]) -> T:
        """Call ``ask`` with a connection to a node. Inside a ``keeping_probes`` block, the connection is reused.

        Raises the same errors as ``_query``.
        """

        async def connect() -> Connection:
            with probing(node, LOOK_TIMEOUT_S) as timeout_s:
                connection = await self.connect(node, timeout_s=timeout_s)
            if self._prepares_probes:
                connection.prepare_threshold = 1
            return connection

        return await probe(self._probe_key(node), connect, ask, psycopg.Error)

    async def ask_node[T](self, node: str, ask: Callable[[Connection], Awaitable[T]], timeout_s: float) -> T:
        """Like ``probe_node``, but with a timeout of its own if a new connection is needed."""
        connect = partial(self.connect, node, timeout_s=timeout_s)
        return await probe(self._probe_key(node), connect, ask, psycopg.Error)

    def _probe_key(self, node: str) -> Hashable:
        """Return what identifies a node among the connections that probes keep."""
        return id(self), node

    async def write_obstacle(self, node: str) -> str:
        """Return why a client's commit on a node would not succeed now, or ""."""
        spec = cast("Cluster", self).spec
        try:
            with probing(node, scaled(LOOK_TIMEOUT_S)) as timeout_s:
                async with await self.connect(
                    node, database=spec.database, timeout_s=timeout_s
                ) as connection:
                    return await within(
                        connection, WriteWatch(spec.user).check(connection), STALL_S + timeout_s
                    )
        except (psycopg.Error, OSError, HostError) as error:
            return one_line(error)

    def markers(self) -> TableMarkers:
        """Return a new writer of the tour's markers."""
        return TableMarkers(self, cast("Cluster", self).spec)

    async def _client_commit(self, connection: Connection) -> str:
        """Return the clients' value of synchronous_commit, or "" if they use the value in the servers' files."""
        return self.synchronous_commit

    async def _watch_commits(self, connection: Connection) -> CommitSettingsWatch:
        return CommitSettingsWatch(connection, await self._client_commit(connection))

    async def observe(self, node: str, sink: ObservationSink) -> None:
        """Sample a server over one connection until cancelled, and reconnect when that fails."""
        while True:
            try:
                connection = await self.connect(node, timeout_s=SAMPLE_TIMEOUT_S)
            except psycopg.Error, OSError, TimeoutError:
                sink.note(NodeObservation(now_ns(), node, "node", "", 0, 0, "unreachable"))
                await asyncio.sleep(poll_interval_s(RECONNECT_S))
                continue
            if self._prepares_probes:
                connection.prepare_threshold = 1
            try:
                await _sample(node, connection, sink, await self._watch_commits(connection))
            except psycopg.Error, OSError, TimeoutError:
                sink.note(NodeObservation(now_ns(), node, "node", "", 0, 0, "unreachable"))
            finally:
                await connection.close()

    async def replication_trouble(self, view: ClusterView, without: Collection[str]) -> str:
        """Write a WAL record on the primary, and describe the servers that do not receive it, or return "" if none."""
        if view.primary is None:
            return "no primary"
        spec = cast("Cluster", self).spec
        # A clock fault can stall the WAL writer, so that the test record would not be sent to the standbys. In a
        # lab that allows clock faults, therefore force a WAL flush. Do not do so if clients may commit
        # asynchronously: their unflushed commits are real lag, which the flush would hide.
        flushes = spec.clocks and not commits_async(spec) and not isinstance(self, ConfinesLoad)
        write = partial(fetch_within, query=FLUSHED_WRITE if flushes else WRITE, timeout_s=LOOK_TIMEOUT_S)
        try:
            ((transaction,),) = await self.probe_node(view.primary, write)
            goal = await self.probe_node(view.primary, _position)
        except (psycopg.Error, OSError, TimeoutError) as error:
            return f"cannot write to {view.primary}: {str(error).strip()}"
        others = [
            node for node in view.nodes if node.name not in (view.primary, *without) and _should_follow(node)
        ]
        troubles = await asyncio.gather(*(_behind(self, node.name, goal, transaction) for node in others))
        return "; ".join(filter(None, troubles))

    async def wait_for_change(self, node: str, query: str, timeout_s: float) -> bool:
        """Poll a query that returns a single value, and return True once the value increases.

        Return False if the first value is NULL, the query fails, or the timeout expires.
        """
        with contextlib.suppress(psycopg.Error, OSError):
            async with asyncio.timeout(timeout_s), contextlib.AsyncExitStack() as stack:
                connection = await self.connect(node)
                stack.push_async_callback(connection.close)
                if self._prepares_probes:
                    connection.prepare_threshold = 1
                ((first,),) = await fetch_within(connection, query, scaled(LOOK_TIMEOUT_S))
                while first is not None:
                    await asyncio.sleep(_WATCH_EVERY_S)
                    ((value,),) = await fetch_within(connection, query, scaled(LOOK_TIMEOUT_S))
                    if value is not None and value > first:
                        return True
        return False

    async def wall_clock_s(self, node: str) -> float:
        """Return the wall-clock time on a node's server, in seconds since the epoch. Raises HostError."""
        try:
            ((seconds,),) = await self.query_node(node, views.CLOCK, scaled(CLOCK_TIMEOUT_S))
        except (psycopg.Error, OSError, TimeoutError) as error:
            raise HostError(f"{node}: {str(error).strip() or type(error).__name__}") from error
        return cast("float", seconds)


async def _sample(
    node: str, connection: Connection, sink: ObservationSink, commits: CommitSettingsWatch
) -> None:
    is_shown = await within(connection, sees_replication(connection), SAMPLE_TIMEOUT_S)
    lags_ns, has_standbys = 0, False
    while True:
        asked_ns = now_ns()
        seen = await within(connection, views.server_view(connection), SAMPLE_TIMEOUT_S)
        sink.note_latency(seconds_between(asked_ns, now_ns()))
        settings = await commits.current()
        if not is_shown:
            seen = await within(connection, with_marked_timeline(connection, seen), SAMPLE_TIMEOUT_S)
        state = NO_POSITION if _refuses_position(connection) else "running"
        sink.note(_observation(node, seen, state, settings))
        every_ns = _CASCADES_EVERY_NS if seen.in_recovery and not has_standbys else LAGS_EVERY_NS
        # Lag that this user cannot see must not be recorded as zero.
        if is_shown and asked_ns // every_ns > lags_ns // every_ns:
            standbys = await within(connection, views.standby_views(connection), SAMPLE_TIMEOUT_S)
            lags_ns, has_standbys = asked_ns, bool(standbys)
            for standby in standbys:
                waits = "async" if standby.sync == "async" else "sync"
                sink.note_lag(
                    standby.name, standby.state, standby.replay_lag_s or 0.0, standby.lag_bytes, waits
                )
        await sink.pause(may_slow_down=seen.in_recovery)


def _observation(node: str, seen: views.ServerView, state: str, settings: CommitSettings) -> NodeObservation:
    is_primary = not seen.in_recovery
    uses_names = is_primary or settings.has_fixed_names
    return NodeObservation(
        now_ns(),
        node,
        "node",
        "primary" if is_primary else "standby",
        seen.timeline,
        seen.lsn,
        state,
        durability(settings.commit, seen.standby_names) if is_primary else "",
        synced=settings.synced,
        commit=settings.commit.lower(),
        sync_standbys=standby_names(seen.standby_names).count if uses_names else None,
        asked_standbys=settings.asked_standbys,
        has_altered_names=settings.has_altered_names,
        is_strict=settings.is_strict,
        other_confirmers=settings.other_confirmers,
        unloaded=settings.unloaded,
    )


def _should_follow(node: NodeView) -> bool:
    """Return whether a node should receive new WAL promptly.

    Nodes in maintenance or in archive recovery are exempt. If such a node should be streaming, the cluster's status
    (``ClusterView``) already reports it as a problem.
    """
    return node.role in _SERVING and node.state not in _NOT_STREAMED


async def _behind(
    cluster: ProbedServers, node: str, goal: tuple[int, int] | None, transaction: object
) -> str:
    """Wait up to ``ARRIVAL_S`` for a server to reach ``goal``. Return "" if it does, or else the reason.

    Args:
        goal: The primary's timeline and LSN.
        transaction: A transaction ID on the primary. If WAL positions are not visible, the server must see this
            transaction instead.
    """
    sees = f"SELECT txid_visible_in_snapshot({transaction}, txid_current_snapshot())"
    deadline = scaled_deadline_ns(ARRIVAL_S)
    while True:
        try:
            if goal and (position := await cluster.probe_node(node, _position)):
                timeline, lsn = position
                behind = goal[1] - lsn
                said = f"{node} (timeline {timeline}) is {behind:,} bytes behind the primary (timeline {goal[0]})"
                if timeline == goal[0] and lsn >= goal[1]:
                    return ""
            else:
                said = f"{node} has not replayed the primary's latest transaction"
                if await cluster.query_node(node, sees) == [(True,)]:
                    return ""
        except (psycopg.Error, OSError, TimeoutError) as error:
            said = f"{node} is unreachable: {str(error).strip()}"
        if now_ns() > deadline:
            return said
        await asyncio.sleep(POLL_S)


async def _position(connection: Connection) -> tuple[int, int] | None:
    """Return a server's timeline and the LSN up to which it has WAL, or None if access to them is denied."""
    if not await within(connection, sees_replication(connection), LOOK_TIMEOUT_S):
        return None
    ((timeline, lsn),) = await within(connection, allowed_rows(connection, views.RECEIVED), LOOK_TIMEOUT_S)
    return None if timeline is None or _refuses_position(connection) else (timeline, parse_lsn(lsn))


def _refuses_position(connection: Connection) -> bool:
    refused = known_refused(connection)
    if {RECEIVER, RECOVERY} <= refused:  # A standby's timeline comes from one of these two sources.
        return True
    return TIMELINES in refused or bool(refused & POSITIONS)

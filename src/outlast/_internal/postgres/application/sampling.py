"""Samples every primary of a lab, and keeps a copy of its WAL.

The WAL shows which transactions committed, but not which were acknowledged. Transaction snapshots show that: a
commit becomes visible in a snapshot only after any wait for a standby, just before the server acknowledges it.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import deque
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

import psycopg

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import HostError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.base.units import NS_PER_S
from outlast._internal.lab.interfaces.base import Cluster, HasServers
from outlast._internal.lab.interfaces.hooks import HasOwnRoots
from outlast._internal.postgres.application.wal_copy import WalCopy, WalDirectory
from outlast._internal.postgres.servers.views import (
    COMMIT_SETTING,
    WRITTEN_TIMELINE,
    Connection,
    fetch_within,
    within,
)

INTERVAL_S: Final = 0.2
_AT_RISK_INTERVAL_S: Final = 0.01
"""The interval at which a primary is sampled while a standby is missing or lagging.

While all standbys keep up, a failover can lose only the newest commits. Otherwise it can also lose commits from
before the last sample, so the primary is sampled more often.
"""
_STANDBY_INTERVAL_S: Final = 0.25
_CALM_INTERVALS: Final = 8
"""The factor by which polling of a standby slows down while all standbys keep up with a primary.

A poll looks for a promotion, and a standby that still follows a primary cannot have been promoted.
"""
_TIMEOUT_S: Final = 2.0
_SILENT_NS: Final = 300_000_000
XID_MASK: Final = 0xFFFFFFFF

_SERVER: Final = f"""
SELECT current_setting('data_directory'), pg_size_bytes(current_setting('wal_segment_size')),
       (pg_control_system()).system_identifier,
       ARRAY(SELECT lower(split_part(one, '=', 2)) FROM pg_db_role_setting, unnest(setconfig) one
             WHERE one LIKE 'synchronous_commit=%') || lower(coalesce(({COMMIT_SETTING}), 'on'))
"""
_REPLAYED: Final = "SELECT pg_is_in_recovery(), (pg_last_wal_replay_lsn() - '0/0')::int8"
_SAMPLE: Final = f"""
SELECT {WRITTEN_TIMELINE},
       (extract(epoch FROM clock_timestamp()) * 1e6)::int8 * 1000,
       (pg_current_wal_flush_lsn() - '0/0')::int8,
       txid_snapshot_xmax(txid_current_snapshot()),
       ARRAY(SELECT txid_snapshot_xip(txid_current_snapshot()) %% 4294967296),
       ARRAY(SELECT x %% 4294967296 FROM generate_series(%s::int8, txid_snapshot_xmax(txid_current_snapshot()) - 1) x
             WHERE txid_status(x) <> 'committed'),
       coalesce(array_agg(backend_xid::text::int8) FILTER (WHERE wait_event = 'SyncRep'), '{{}}'),
       count(*) FILTER (WHERE backend_type = 'client backend' AND application_name <> 'outlast'
                        AND usesysid = (SELECT oid FROM pg_authid WHERE rolname = %s)),
       current_setting('synchronous_standby_names') <> '',
       coalesce(array_agg(host(client_addr)) FILTER (WHERE sync_priority > 0), '{{}}'),
       coalesce(array_agg((write_lsn - '0/0')::int8) FILTER (WHERE write_lsn IS NOT NULL), '{{}}')
FROM pg_stat_get_activity(NULL) LEFT JOIN pg_stat_get_wal_senders() USING (pid)
""".encode()


class PrimarySample(NamedTuple):
    """The state of a primary at one moment between ``asked_ns`` and ``at_ns``.

    Attributes:
        connection: The sequence number of the sampler's connection. If it changes, the server may have restarted.
        next_xid: The snapshot's xmax. Every transaction with this ID or a higher one was unfinished. The value has
            64 bits, whereas the transaction IDs in the lists have 32.
        running: The unfinished transactions with IDs below ``next_xid``.
        uncommitted: The transactions that are running or were rolled back. Only the IDs between the previous
            sample's ``next_xid`` and this sample's ``next_xid`` are included.
        waiting: The transactions that wait for a standby.
        sessions: How many connections the cluster's application user has, without those named ``outlast``.
        is_sync: Whether synchronous_standby_names is set.
        sync_standbys: The addresses of the standbys that can confirm a commit.
        received: The LSN up to which each standby has written the WAL.
    """

    connection: int
    asked_ns: int
    at_ns: int
    timeline: int
    clock_ns: int
    flushed: int
    next_xid: int
    running: list[int]
    uncommitted: list[int]
    waiting: list[int]
    sessions: int
    is_sync: bool
    sync_standbys: list[str]
    received: list[int]

    def sees(self, xid: int) -> bool:
        """Return whether the transaction ``xid`` had finished according to this sample's snapshot."""
        return 0 < (self.next_xid - xid) & XID_MASK < 1 << 31 and xid not in self.running


@dataclass(eq=False)
class Term:
    """The period in which one server was the primary of one timeline.

    Attributes:
        commit_settings: The values of synchronous_commit for the server, its databases and its roles.
        is_complete: Whether the server's WAL was read to the end after the last sample.
        replicated: The highest LSN up to which a synchronous standby had received this WAL, as read from the
            standbys' files after the last sample.
    """

    node: str
    wal: WalCopy
    commit_settings: set[str]
    samples: list[PrimarySample] = field(default_factory=list)
    is_complete: bool = False
    replicated: int = 0
    may_have_crashed: bool = False


@dataclass
class _SampledServer:
    pending: deque[PrimarySample] = field(default_factory=deque)
    commit_settings: set[str] = field(default_factory=set)
    connections: int = 0
    is_connected: bool = False
    replayed: int = 0
    standby_ns: int = 0
    standbys_max: int = 1
    term: Term | None = None


class PrimarySampler:
    """Samples the primaries and copies their WAL.

    Run ``sample`` for each node, and call ``copy_wal`` from one thread.
    """

    def __init__(self, cluster: Cluster, folder: Path) -> None:
        assert isinstance(cluster, HasServers)
        self._cluster = cluster
        self._folder = folder
        self._servers = {node.name: _SampledServer() for node in cluster.spec.nodes}
        self._calm_ns = 0
        self.directories: dict[str, WalDirectory] = {}
        self.terms: list[Term] = []
        self.has_seen_session = False
        self.last_error = ""

    async def sample(self, node: str) -> None:
        """Sample a server until cancelled."""
        server = self._servers[node]
        while True:
            try:
                connection = await self._cluster.connect(node, timeout_s=scaled(_TIMEOUT_S))
                async with contextlib.AsyncExitStack() as stack:
                    stack.push_async_callback(connection.close)
                    await self._sample_on(node, connection)
            except (psycopg.Error, OSError, HostError) as error:
                self.last_error = f"{node}: {str(error).strip()}"
                # A backend reports AdminShutdown (57P01) on a clean shutdown, but also if the postmaster dies.
                # Only the message tells the two cases apart.
                is_clean = isinstance(error, psycopg.errors.AdminShutdown) and "postmaster" not in str(error)
                if server.is_connected and server.term is not None and not is_clean:
                    server.term.may_have_crashed = True
            server.is_connected = False
            await asyncio.sleep(_STANDBY_INTERVAL_S)

    async def _sample_on(self, node: str, connection: Connection) -> None:
        server, timeout_s = self._servers[node], scaled(_TIMEOUT_S)
        connection.prepare_threshold = 1
        await within(
            connection,
            connection.execute("SET plan_cache_mode = force_generic_plan; SET jit = off"),
            timeout_s,
        )
        ((data, segment_bytes, system_id, settings),) = await fetch_within(connection, _SERVER, timeout_s)
        wal = Path(data, "pg_wal")
        if isinstance(self._cluster, HasOwnRoots):
            wal = self._cluster.path_on_this_machine(node, wal)
        self.directories[node] = WalDirectory(wal, segment_bytes, system_id)
        server.commit_settings.update(settings)
        server.connections += 1
        server.is_connected = True
        while (row := (await fetch_within(connection, _REPLAYED, timeout_s))[0])[0]:
            server.replayed, server.standby_ns = row[1] or 0, now_ns()
            for _ in range(_CALM_INTERVALS):
                await asyncio.sleep(_STANDBY_INTERVAL_S)
                if now_ns() - self._calm_ns > _SILENT_NS:
                    break
        recent: deque[PrimarySample] = deque()
        cursor = connection.cursor()
        while True:
            asked_ns, since = now_ns(), recent[-1].next_xid if recent else None
            await within(connection, cursor.execute(_SAMPLE, (since, self._cluster.spec.user)), timeout_s)
            sample = PrimarySample(server.connections, asked_ns, now_ns(), *(await cursor.fetchall())[0])
            server.pending.append(sample)
            self.has_seen_session |= sample.sessions > 0
            server.standbys_max = max(server.standbys_max, len(sample.received))
            recent.append(sample)
            while len(recent) > 1 and sample.at_ns - recent[1].at_ns > INTERVAL_S * NS_PER_S:
                recent.popleft()
            is_at_risk = sum(lsn >= recent[0].flushed for lsn in sample.received) < server.standbys_max
            self._calm_ns = 0 if is_at_risk else sample.at_ns
            await asyncio.sleep(_AT_RISK_INTERVAL_S if is_at_risk else INTERVAL_S)

    def copy_wal(self, *, is_last: bool = False) -> None:
        """Copy what the primaries have written since the last call. Raises OSError."""
        for node, server in self._servers.items():
            while server.pending:
                sample = server.pending.popleft()
                server.term = self._term_of(node, sample)
                server.term.samples.append(sample)
                server.term.is_complete = False
            if (term := server.term) is None:
                continue
            last = term.samples[-1]
            term.wal.extend(last.flushed)
            if is_last or not server.is_connected or now_ns() - last.at_ns > _SILENT_NS:
                self._copy_rest(term)
                if server.standby_ns > last.at_ns:
                    server.term = None

    def _term_of(self, node: str, sample: PrimarySample) -> Term:
        server, source = self._servers[node], self.directories[node]
        term, start = server.term, sample.flushed
        if term is not None and (term.wal.source, term.wal.timeline) == (source, sample.timeline):
            if term.samples[-1].connection == sample.connection:
                return term
            # The sampler has reconnected, so the server may have restarted. If it lost unsynced WAL, it writes
            # different records at the same positions. That needs a new ``Term``, with its own copy of the WAL.
            start = term.wal.shared_until(partial(source.read, sample.timeline), 0, skip_missing=True)
            if start == term.wal.end and sample.flushed >= term.samples[-1].flushed:
                return term
        elif self.terms and self.terms[-1].wal.source.system_id == source.system_id:
            if term is not None:
                self._copy_rest(term)
            is_new = sample.timeline > self.terms[0].wal.timeline
            start = (source.fork(sample.timeline) if is_new else 0) or server.replayed or start
        wal = WalCopy(source, sample.timeline, min(start, sample.flushed), self._folder)
        self.terms.append(Term(node, wal, server.commit_settings))
        return self.terms[-1]

    def _copy_rest(self, term: Term) -> None:
        """Copy the remaining WAL from an unresponsive server's files, and record how much its standbys received."""
        wal, last = term.wal, term.samples[-1]
        term.is_complete |= wal.extend_to_last_record()
        standbys = {node.address: self.directories.get(node.name) for node in self._cluster.spec.nodes}
        for address in last.sync_standbys:
            if (standby := standbys.get(address)) is None:
                term.replicated = wal.end
                continue
            start = max(term.replicated, min(last.received, default=0))
            shared = wal.shared_until(partial(standby.read, wal.timeline), start, skip_missing=False)
            term.replicated = max(term.replicated, shared)

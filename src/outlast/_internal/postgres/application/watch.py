"""Follows a program's commits on the servers: a sample of them while it runs, and all of them afterwards."""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path
from typing import Final, NamedTuple

import psycopg

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import ClusterError, HarnessError
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.lab.interfaces.base import Cluster, HasServers
from outlast._internal.lab.interfaces.supervisor import supervised_task
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.application.commits import TermCommits, Transaction, surviving_end
from outlast._internal.postgres.application.control.trace import ActivityTrace
from outlast._internal.postgres.application.sampling import INTERVAL_S, PrimarySampler, Term
from outlast._internal.postgres.application.tables import Tables
from outlast._internal.postgres.application.wal import Change, Commit, Decoder, Relation
from outlast._internal.results.history.comparison import MeasureKind
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import Outcome
from outlast._internal.results.history.programs import commit_function
from outlast._internal.results.history.recorder import Recorder

_START_TIMEOUT_S: Final = 20.0
_LIVE_COMMITS_MAX: Final = 10
"""The limit on the program's commits that are decoded live, per primary and interval. It saves CPU time."""
COMPARED_COMMITS_MAX: Final = 300
"""That limit in a run whose rates are compared with those of another."""
_REFRESH_S: Final = 0.25
_STOP_NS: Final = 1_000_000_000


class Measured(NamedTuple):
    """The commits that were decoded from the WAL after a run.

    Attributes:
        unrecorded: The number of transactions that were visible but had not reached the WAL when a server stopped.
        gaps: The reasons why some commits may be missing.
        skips_standby: Whether the program's sessions did not wait for a standby, despite the server's settings.
    """

    transactions: list[Transaction]
    unrecorded: int
    gaps: list[str]
    skips_standby: bool = False


class CommitWatch:
    """Follows the program's commits by sampling the primaries and copying their WAL between ``start`` and ``stop``.

    Args:
        config: The configuration of the program's worker. The commits are recorded in the history as the operations
            of one extra client, numbered after the worker's own clients.
        on_primary: Called with each node that becomes the newest primary.
    """

    def __init__(
        self, cluster: Cluster, config: WorkerConfig, tables: Tables, on_primary: Callable[[str], None]
    ) -> None:
        assert isinstance(cluster, HasServers)
        self._cluster = cluster
        self._config = config
        self._on_primary = on_primary
        self._tasks: list[asyncio.Task[None]] = []
        self._copying: asyncio.Task[None] | None = None
        self._stopped = threading.Event()
        self._stopped_ns = 0
        self._unnamed: dict[Relation, str] = {}
        self._looked_up: set[Relation] = set()
        self.tables = tables
        self.trace = ActivityTrace()
        self.live_commits_max = _LIVE_COMMITS_MAX
        self.sampler = PrimarySampler(cluster, Path(config.ops_folder).parent)
        self.work_ns: defaultdict[str, list[int]] = defaultdict(list)
        """The times at which the program was seen to commit, by change, such as "insert TABLE".

        For each change, at most one time is recorded per primary and sampling interval.
        """
        self.seen_until_ns = 0
        """The time up to which ``work_ns`` is known."""

    async def start(self) -> None:
        """Start sampling, and return once the primary's WAL is being copied. Raises HarnessError."""
        self._tasks = [
            supervised_task(f"sampler of {node.name}'s commits", self.sampler.sample(node.name))
            for node in self._cluster.spec.nodes
        ]
        self._tasks.append(supervised_task("reader of table names", self._name_new_tables()))
        self._copying = supervised_task("WAL reader", asyncio.to_thread(self._copy))

        async def trouble() -> str:
            if not self.sampler.terms:
                return self.sampler.last_error or "no primary"
            term = self.sampler.terms[0]
            if not term.wal.source.read(term.wal.timeline, term.wal.start - 1):
                return f"cannot read {term.wal.source.path}"
            return await self._refresh(term.node)

        try:
            await wait_for(trouble, _START_TIMEOUT_S, "access to the primary's WAL")
        except ClusterError as error:
            raise HarnessError(error.message) from None

    @contextlib.contextmanager
    def decoding_more(self) -> Iterator[None]:
        """Decode more commits during the block, so that a busy worker's do not crowd out the others."""
        usual, self.live_commits_max = self.live_commits_max, COMPARED_COMMITS_MAX
        try:
            yield
        finally:
            self.live_commits_max = usual

    async def stop(self) -> None:
        """Stop sampling."""
        await asyncio.sleep(2 * INTERVAL_S)  # allow one more sample after the last commit
        self._stopped_ns = now_ns()
        for task in self._tasks:
            task.cancel()
        self._stopped.set()
        if self._copying:
            await asyncio.wait([*self._tasks, self._copying], timeout=_START_TIMEOUT_S)

    def close(self) -> None:
        """Delete the copies of the WAL."""
        self._stopped.set()
        for term in self.sampler.terms:
            term.wal.close()

    async def measure(self, history: History) -> Measured:
        """Decode all of the copied WAL.

        If the run has no final read of the cluster's data, no commit is reported as lost.
        """
        gaps = list(self._gaps(history))
        if history.final is not None and (trouble := await self._refresh(history.final.primary)):
            gaps.append(f"the names of the tables could not be read ({trouble})")
        return await asyncio.to_thread(self._decode, history, gaps)

    def _gaps(self, history: History) -> Iterator[str]:
        for task in filter(None, (*self._tasks, self._copying)):
            if not task.cancelled() and (error := task.exception() if task.done() else "timed out"):
                yield f"Outlast could not follow the WAL ({error})"
        watched = {(term.node, term.wal.timeline) for term in self.sampler.terms}
        for seen in history.observations:
            is_primary = (seen.source, seen.role) == ("node", "primary") and seen.at_ns < history.end_ns
            if is_primary and (seen.node, seen.timeline) not in watched:
                watched.add((seen.node, seen.timeline))
                yield f"Outlast could not sample {seen.node} while it was the primary of timeline {seen.timeline}"

    def _decode(self, history: History, gaps: list[str]) -> Measured:
        transactions: list[Transaction] = []
        final, written, unrecorded = history.final, cache(self.tables.written), 0
        skips_standby = False
        prepared: dict[int, Commit] = {}
        for term in self.sampler.terms:
            commits = TermCommits(term, written, history.faults, prepared)
            skips_standby |= commits.skips_standby
            end = term.wal.end
            survivor = self.sampler.directories.get(final.primary) if final else None
            if final is None or survivor is None or not final.timeline_starts:
                gaps.append("the data could not be read back after the run")
            elif survivor.system_id != term.wal.source.system_id:
                gaps.append("the WAL does not show what survived a major upgrade")
            else:
                end = surviving_end(term, final, survivor)
            if commits.acks_before_flush and term.may_have_crashed:
                gaps.append(
                    f"synchronous_commit was off, so the last commits before {term.node} failed left no record"
                )
            transactions += commits.transactions(end)
            if commits.may_lack_commits:
                gaps.append(
                    f"the end of the WAL of {term.node} on timeline {term.wal.timeline} could not be read"
                )
            elif term.is_complete:
                unrecorded += commits.unrecorded(self._stopped_ns - _STOP_NS)
        return Measured(transactions, unrecorded, list(dict.fromkeys(gaps)), skips_standby)

    async def _refresh(self, node: str) -> str:
        try:
            await self.tables.refresh(self._cluster, node)
        except (psycopg.Error, OSError) as error:
            return str(error).strip() or type(error).__name__
        return ""

    async def _name_new_tables(self) -> None:
        """Look up the names of new tables as they appear in the WAL, because a failover may discard the tables."""
        while True:
            await asyncio.sleep(_REFRESH_S)
            if wanted := {
                relation: node
                for relation, node in list(self._unnamed.items())
                if relation not in self._looked_up
            }:
                for node in set(wanted.values()):
                    await self._refresh(node)
                self._looked_up.update(wanted)

    def _copy(self) -> None:
        """Copy the WAL, and record some of the commits for the live view."""
        config, timeline = self._config, 0
        decoders: dict[Term, Decoder] = {}
        function, process = commit_function(config.workload), config.first_process + config.clients
        with Recorder(Path(config.ops_folder, function), clients=1, first_process=process) as recorder:
            while not self._stopped.wait(INTERVAL_S):
                self.sampler.copy_wal()
                for term in self.sampler.terms:
                    if term.wal.timeline > timeline:
                        timeline = term.wal.timeline
                        self._on_primary(term.node)
                    decoder = decoders.setdefault(term, Decoder(term.wal.page))
                    for xid in self._new_work(term, decoder):
                        recorder.invoke(0, recorder.function(function), xid, now_ns())
                        recorder.complete(
                            0, recorder.tag(Outcome.OK, term.node, term.wal.timeline), 0, now_ns()
                        )
                    self.seen_until_ns = max(self.seen_until_ns, term.samples[-1].at_ns)
        self.sampler.copy_wal(is_last=True)

    def _new_work(self, term: Term, decoder: Decoder) -> list[int]:
        xids: list[int] = []
        rows, start, scale = Counter[Change](), max(decoder.lsn, term.wal.start), 1.0
        if decoder.lsn == term.wal.end:
            return xids
        written = cache(self.tables.written)
        for commit in decoder.commits(start, term.wal.end):
            unknown = self.tables.unknown(commit.relations) - self._looked_up
            self._unnamed |= dict.fromkeys(unknown, term.node)
            if not unknown and written(commit.changes).is_work:
                xids.append(commit.xids[0])
                for change, count in commit.rows:
                    rows[change] += count
                if len(xids) >= self.live_commits_max:  # these stand for the rest of the interval
                    scale, decoder.lsn = (term.wal.end - start) / (decoder.lsn - start), term.wal.end
                    break
        for change, count in rows.items():
            for name in written(frozenset([change])).changes:
                at_ns = term.wal.growth[-1][1]
                self.trace.count(MeasureKind.WRITES, name, at_ns, count * scale)
                if self.work_ns[name][-1:] != [at_ns]:
                    self.work_ns[name].append(at_ns)
        return xids[:_LIVE_COMMITS_MAX]

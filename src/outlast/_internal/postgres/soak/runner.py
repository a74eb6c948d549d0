"""Runs a soak test: repeated failovers under load, with regular comparisons of the nodes' data.

The runner executes and logs each scheduled step. It gives a verdict even if the soak ends early.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_between, seconds_until
from outlast._internal.base.config import WorkloadSpec
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ClusterError, OutlastError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.run.cluster_subject import ClusterSubject
from outlast._internal.drill.run.conclude import More, RunRecord, RunResult
from outlast._internal.drill.run.loop import RunDriver
from outlast._internal.drill.run.operator import operator
from outlast._internal.drill.run.prepare import plan_drill, prepare_drill
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.lab.clusters.observation import Observer
from outlast._internal.lab.clusters.shown_view import patient_view
from outlast._internal.lab.interfaces.base import Cluster, HasCandidates, HasServers
from outlast._internal.lab.interfaces.safety import ConfinesLoad, GuardsFaults
from outlast._internal.lab.interfaces.wait import wait_until_ready
from outlast._internal.lab.routes.registry import DEFAULT_ROUTE
from outlast._internal.postgres.servers.restricted_functions import (
    POSITIONS,
    TIMELINES,
    find_refused,
    missing_figures,
)
from outlast._internal.postgres.servers.timeline_marks import sees_replication
from outlast._internal.postgres.soak import figures
from outlast._internal.postgres.soak.acked import Acked
from outlast._internal.postgres.soak.cost import Meter
from outlast._internal.postgres.soak.log_files import RULE, TITLE, SoakLogs, node_line, progress_line
from outlast._internal.postgres.soak.plan import (
    ANY_STANDBY,
    NAME,
    SoakTimes,
    promotable,
    rotation,
    soak_drill,
)
from outlast._internal.postgres.soak.rotation import Rotation
from outlast._internal.postgres.soak.summary import close
from outlast._internal.postgres.soak.validation import Validation, Validator, not_healthy
from outlast._internal.postgres.workloads.soak_rows import INSERT
from outlast._internal.results.checkers.base import Finding
from outlast._internal.results.history.history import FaultRecord, History
from outlast._internal.results.history.store import RECORDINGS

PREPARE_S: Final = 15.0
"""At most how many seconds before its planned promotion a node is made a failover candidate, if it is not one.

This is a little longer than Patroni's default ``loop_wait``, so that the manager notices in time.
"""

TICK_S: Final = 1.0
OBSERVATIONS_A_NODE: Final = 3600
"""Roughly the most samples of a node's state that are kept over the whole soak, if that state does not change.

The limit keeps memory use from growing with the soak's duration.
"""

OVERRUN_MAX_S: Final = 60.0
"""How long after the planned end a step may still start, if a slow recovery delayed it."""

EARLY_RECOVERY_S: Final = 15.0
SETTLE_S: Final = 120.0
PUT_BACK_S: Final = 30.0

Progress = Callable[[str], None]


@dataclass(frozen=True, slots=True)
class _Due:
    """A scheduled step. ``kind`` is one of ``_ORDER``, which also orders steps that are due at the same time."""

    at_s: float
    kind: str
    target: str = ""


_ORDER: Final = ("prepare", "readers", "failover", "validation")


class Director(RunDriver):
    """Runs one soak test. ``progress`` displays the status line, and ``diary`` logs all other output."""

    def __init__(
        self,
        cluster: Cluster,
        times: SoakTimes,
        diary: SoakLogs,
        progress: Progress,
        request: RunRequest,
    ) -> None:
        self._cluster = cluster
        self._times = times
        self._diary = diary
        self._progress = progress
        self._request = replace(request, say=lambda _text: None)  # The soak logs its own messages instead.
        self._rotation = Rotation(cluster, diary.line, diary.promoted)
        self._observer = Observer(cluster, max(1.0, times.duration_s / OBSERVATIONS_A_NODE))
        self._folder = request.new_folder(NAME)
        self._validator = Validator(cluster, Acked(self._folder / RECORDINGS / INSERT))
        self._subject: ClusterSubject
        self._targets: Sequence[str] = ()
        self._faults: list[FaultRecord] = []
        self._looks: list[tuple[float, Validation]] = []
        self._passed_final: tuple[float, Validation] | None = None
        self._start_ns = 0
        self._readers_ns = 0
        self._first_primary = ""
        self._meter = Meter()
        self._ended = ""
        self._figures: figures.SoakFigures | None = None

    async def run(self) -> RunResult:
        """Run the soak and store its result. A soak that the user interrupts is stored with the verdict ``fail``.

        Raises:
            ConfigError, UnavailableError: The soak cannot run here. No workload or failover has started yet.
            ClusterError: The cluster is not healthy at the start.
        """
        cluster = self._cluster
        await wait_until_ready(cluster, SETTLE_S)
        primary = self._first_primary = (await patient_view(cluster)).primary or cluster.spec.primary().name
        nodes = promotable(cluster.spec, isinstance(cluster, HasCandidates))
        targets = rotation(nodes, primary, len(self._times.failovers()))
        # On a cluster that restricts which faults may be injected, use switchovers instead of forced promotions.
        is_guarded = isinstance(cluster, GuardsFaults)
        self._targets = (ANY_STANDBY,) * len(targets) if is_guarded else targets
        drill = soak_drill(self._times, self._targets, self._request.drill_overrides)
        # Validate the drill's steps in advance only on a cluster that restricts faults. On other clusters, the
        # validation would reject a failover to a read-only node. That failover is valid, because the soak makes the
        # node eligible before promoting it.
        prepared = prepare_drill(plan_drill(drill, cluster.spec), cluster, check_timeline=is_guarded)
        if isinstance(cluster, ConfinesLoad):
            await cluster.prepare_load()  # Report a missing privilege as an error, not as a failed soak.
            await _require_positions(cluster, primary)
        self._subject = ClusterSubject(cluster, prepared, self._request, self._folder, self._observer)
        self._open(primary, self._targets)
        result = await self._subject.run(self)
        assert self._figures is not None, "cannot store the run: its measurements are missing"
        close(self._diary, result, cluster, self._figures)
        return result

    @property
    def records(self) -> Sequence[FaultRecord]:
        """The failovers so far."""
        return self._faults

    def watching(self) -> contextlib.AbstractAsyncContextManager[None]:
        """Return a context in which Outlast acts as the human operator, if the cluster needs one."""
        return operator(self._cluster, self._diary.line)

    async def start_load(self) -> int:
        """Start the writer, and return its start time. The readers start later, as a scheduled step."""
        self._diary.line("Starting write workload...")
        writer, _reader = self._subject.prepared.drill.workloads()
        route = self._subject.prepared.drill.route or self._cluster.spec.client_route or DEFAULT_ROUTE
        self._start_ns = await self._subject.load.start((writer,), route=route)
        self._diary.line("✓ Write workload started")
        return self._start_ns

    async def drive(self) -> None:
        """Execute the scheduled steps, then wait until the duration is over."""
        _writer, reader = self._subject.prepared.drill.workloads()
        for due in self._schedule(self._targets):
            await self._wait(due.at_s)
            if self._elapsed_s() >= self._times.duration_s + OVERRUN_MAX_S:
                break  # The soak's pass criteria report the skipped steps as missing.
            await self._do(due, reader)
        await self._wait(self._times.duration_s)

    def is_judged_after(self, error: BaseException) -> bool:
        """Return True for an interruption or an OutlastError, so that hours of soaking still produce a verdict."""
        if isinstance(error, OutlastError):
            self._ended = f"ended early: {error.message}"
        elif isinstance(error, asyncio.CancelledError) and (task := asyncio.current_task()) is not None:
            task.uncancel()
            self._ended = figures.INTERRUPTED
        else:
            return False
        self._diary.line(self._ended, "WARNING")
        self.recovery_s = EARLY_RECOVERY_S
        return True

    async def review(self, record: RunRecord) -> tuple[RunRecord, More]:
        """Compare the nodes once more, and add the soak's own pass criteria and measurements to the run's result."""
        if record.complete and not record.trouble:
            await self._final_comparison()
        if record.own_failure and not record.complete:
            self._ended = self._ended or f"ended early: {record.own_failure}"
        counted = figures.Counted(
            self._times,
            len(self._cluster.spec.nodes),
            self._looks,
            await self._ill(),
            self._readers_ns,
            seconds_between(record.start_ns, record.end_ns),
            self._ended,
            self._passed_final,
        )
        return record, lambda history: self._more(history, counted)

    def _schedule(self, targets: Sequence[str]) -> list[_Due]:
        times = self._times
        due = [_Due(times.readers_s(), "readers")]
        due += [_Due(at_s, "validation") for at_s in times.validations()]
        before = 0.0
        for at_s, target in zip(times.failovers(), targets, strict=True):
            due.append(_Due(at_s, "failover", target))
            due.append(_Due(max(at_s - PREPARE_S, (before + at_s) / 2), "prepare", target))
            before = at_s
        return sorted(due, key=lambda turn: (turn.at_s, _ORDER.index(turn.kind)))

    async def _do(self, due: _Due, reader: WorkloadSpec) -> None:
        if due.kind == "prepare":
            # Ignore an error here. The step is retried when the node is promoted, and any error is reported then.
            with contextlib.suppress(ClusterError):
                await self._rotation.prepare(due.target)
        elif due.kind == "readers":
            await self._subject.load.start((reader,))
            self._readers_ns = now_ns()
            self._diary.line("✓ Read load started")
        elif due.kind == "failover":
            await self._failover(due)
        else:
            await self._validate()

    async def _failover(self, due: _Due) -> None:
        planned_ns = self._start_ns + int(due.at_s * NS_PER_S)
        record = await self._rotation.turn(due.target, planned_ns)
        self._faults.append(record)
        if record.effective:
            if record.healed_ns is not None:
                took_s = seconds_between(record.started_ns, record.healed_ns)
                self._diary.line(f"All nodes follow {record.targets[0]} after {took_s:.1f} s", "FAILOVER")
            else:
                self._diary.line(record.evidence, "WARNING")
        else:
            self._diary.line(f"⚠ {due.target} was not promoted: {record.evidence}", "WARNING")
        with contextlib.suppress(ClusterError):  # This is retried when the soak ends.
            await self._rotation.put_back(but=(due.target,))

    async def _validate(self) -> None:
        at_s = self._elapsed_s()
        await self._meter.look(self._subject.load)
        self._report(at_s, await self._validator.look())

    async def _final_comparison(self) -> None:
        """Compare the nodes once more after the writes have stopped, and report the result only if there is a problem.

        The run's final read checks the rows too, but cannot identify those on a damaged page.
        """
        at_s = self._elapsed_s()
        try:
            look = await self._validator.look()
        finally:
            await self._validator.close()
        if look.ok:
            self._passed_final = (at_s, look)
        else:
            self._report(at_s, look)

    def _report(self, at_s: float, look: Validation) -> None:
        """Record the result of one comparison of the nodes, and log it."""
        self._looks.append((at_s, look))
        say, left = self._diary.line, max(0.0, self._times.duration_s - at_s)
        say(f"--- VALIDATION REPORT (Elapsed: {at_s:.0f}s / Remaining: {left:.0f}s) ---", "REPORT")
        say(f"Current Primary: {look.primary or 'UNKNOWN'}", "REPORT")
        for name, counts in look.nodes.items():
            shown = (counts.total, counts.inserts, counts.updates, counts.deletes) if counts else None
            self._diary.node(node_line(name, shown))
        for finding in (*look.wrong, *look.unseen):
            say(f"⚠ {finding}", "WARNING")
        for finding in look.earlier:
            say(f"⚠ An earlier attempt saw: {finding}", "WARNING")
        say("--- END REPORT ---", "REPORT")
        totals = [counts.total if counts else None for counts in look.nodes.values()]
        total = next(
            (counts.total for name, counts in look.nodes.items() if counts and name == look.primary), None
        )
        taken = sum(1 for fault in self._faults if fault.effective)
        self._diary.counts(at_s, taken, total, totals, look.healthy, "SYNC" if look.ok else "LAG")

    async def _wait(self, at_s: float) -> None:
        """Wait until ``at_s`` seconds after the start, and keep the status line up to date meanwhile."""
        deadline = self._start_ns + int(at_s * NS_PER_S)
        while (left_s := seconds_until(deadline)) > 0:
            self._tick()
            await asyncio.sleep(min(TICK_S, left_s))
        self._tick()

    def _tick(self) -> None:
        nodes = len(self._cluster.spec.nodes)
        self._progress(
            progress_line(self._elapsed_s(), self._times.duration_s, self._observer.answering(), nodes)
        )

    def _elapsed_s(self) -> float:
        return seconds_between(self._start_ns, now_ns())

    async def stop_load(self) -> None:
        """Stop the clients, and make the temporarily eligible nodes ineligible again."""
        if self._subject.load.running:
            await self._meter.look(self._subject.load)
            await self._subject.load.stop()
        await self._validator.close()
        try:
            async with asyncio.timeout(scaled(PUT_BACK_S)):
                await self._rotation.put_back()
        except (ClusterError, TimeoutError) as error:
            left = ", ".join(self._rotation.borrowed)
            self._diary.line(f"⚠ {left} may still be eligible for promotion: {error}", "WARNING")

    async def _ill(self) -> tuple[str, ...]:
        return not_healthy(
            await patient_view(self._cluster), (node.name for node in self._cluster.spec.nodes)
        )

    # Reporting

    def _open(self, primary: str, targets: Sequence[str]) -> None:
        times, say = self._times, self._diary.line
        for line in (RULE, f"{TITLE} Failover Soak", RULE):
            say(line)
        say(f"Lab: {self._cluster.lab.name}")
        say(f"Test Duration: {times.duration_s:g} seconds")
        say(f"Failover Interval: {times.failover_interval_s:g} seconds")
        say(f"Validation Interval: {times.validation_interval_s:g} seconds")
        say(f"Current Primary: {primary}; rotation: {' '.join(targets) or 'none'}")
        say(f"repeat: {self._request.replay}")
        left_out = [
            node.name
            for node in self._cluster.spec.nodes
            if node.name not in promotable(self._cluster.spec, isinstance(self._cluster, HasCandidates))
        ]
        if left_out:
            say(
                f"The rotation skips nodes that are not eligible for promotion: {', '.join(left_out)}",
                "WARNING",
            )

    def _more(self, history: History, counted: figures.Counted) -> tuple[list[Finding], dict[str, JSON]]:
        """Return the results of the soak's own pass criteria, and its measurements."""
        without_reads, with_reads = figures.writer_latencies(history, counted.readers_ns)
        self._figures = figures.SoakFigures(
            times=self._times,
            ended=counted.ended or None,
            first_primary=self._first_primary,
            last_primary=self._last_primary(history),
            failovers=figures.failover_figures(history),
            validations=tuple(counted.validations),
            without_reads=without_reads,
            with_reads=with_reads,
            reads=figures.reads_by_node(history),
            cost=self._meter.figures(self._start_ns, self._times.pace),
            files={kind: str(path) for kind, path in self._diary.files.items()},
        )
        return figures.criteria(counted, history.faults), {"soak": self._figures.to_document()}

    def _last_primary(self, history: History) -> str | None:
        """Return the primary at the end of the run. If that is unknown, return the last one that a validation saw."""
        if history.final is not None:
            return history.final.primary
        return next((look.primary for _, look in reversed(self._looks) if look.primary is not None), None)


async def _require_positions(cluster: Cluster, primary: str) -> None:
    """Raise UnavailableError if this user cannot read the WAL positions that a soak needs to compare nodes."""
    assert isinstance(cluster, HasServers)
    async with await cluster.connect(primary, timeout_s=SETTLE_S) as connection:
        refused = await find_refused(connection) & {*POSITIONS, TIMELINES, "pg_current_wal_insert_lsn()"}
        if not await sees_replication(connection):
            raise UnavailableError(
                "a soak requires the pg_monitor role to monitor replication",
                hint=f"GRANT pg_monitor TO {connection.info.user}",
            )
    if refused:
        raise UnavailableError(
            f"a soak requires WAL positions, but {primary} {missing_figures(refused)}",
            hint="use `outlast load` or `outlast drill`, which do not need WAL positions",
        )

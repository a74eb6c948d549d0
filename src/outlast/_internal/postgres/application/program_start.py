"""Decides when a user's program is working, and refuses a test that would never reach the database."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import Final

import numpy as np

from outlast._internal.base.clock import deadline_ns, now_ns
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.drill.workloads.programs import ProgramNotStartedError
from outlast._internal.postgres.application import env_files, http_start
from outlast._internal.postgres.application.activity import ActivityWatch
from outlast._internal.postgres.application.http_settings import labels
from outlast._internal.postgres.application.recorded import own_attempts, reported_ns
from outlast._internal.postgres.application.rehearsal import ProgramRehearsal
from outlast._internal.postgres.application.request_writes import PauseExperiment, pausing, shows_work
from outlast._internal.postgres.application.settings import ProgramSettings, WritingRequest
from outlast._internal.postgres.application.watch import CommitWatch
from outlast._internal.postgres.clients.own_program import ENDED
from outlast._internal.results.checkers.programs.losses import listed
from outlast._internal.results.history.http import http_ops
from outlast._internal.results.history.op import NEVER, Ops, Outcome
from outlast._internal.results.history.programs import LOAD_SCRIPT, RequestChanges
from outlast._internal.results.history.rehearsal import CAUSED_WRITES, StageName

_POLL_S: Final = 0.1
_WORK_TIMEOUT_S: Final = 10.0
_REMINDER_S: Final = 30.0
"""When to say what a slow start is waiting for."""
_SCRIPT_TIMEOUT_S: Final = 45.0
"""How long a load script may take to write. It may still be waiting for its port, or starting its users."""
_LATE_S: Final = 2.0
"""How long after a job's interval its work may take to show."""
_START_UP_COMMITS: Final = 4


class ProgramStart:
    """The stages from the start of a program's processes. Each method raises ProgramNotStartedError.

    Args:
        watch: The source of the program's commits, or None on an attached cluster.
        recent_ops: Returns what the program's worker has recorded.

    Attributes:
        caused_changes: The changes that a pause has shown the requests to cause.
    """

    def __init__(
        self,
        config: WorkerConfig,
        settings: ProgramSettings,
        rehearsal: ProgramRehearsal,
        watch: CommitWatch | None,
        recent_ops: Callable[[], Ops],
    ) -> None:
        self._config, self._settings, self._rehearsal = config, settings, rehearsal
        self._watch, self._recent_ops = watch, recent_ops
        self.caused_changes: RequestChanges = ()

    async def wait(self, timeout_s: float, *, must_work: bool) -> None:
        """Wait until the program is working, and until any HTTP requests succeed steadily.

        The program is working once it has reported a successful operation, or has committed at two different times. A
        single commit may be only part of its start-up.

        Args:
            must_work: If False, it is enough that the program has connected or exited.
        """
        settings, deadline = self._settings, deadline_ns(timeout_s)
        limit = f"{timeout_s:.0f} s (workload.{self._config.workload}.start_timeout)"
        reminder_ns = deadline_ns(_REMINDER_S)
        while True:
            self._rehearsal.follow_worker()
            ops = self._recent_ops()
            unready = self._unready(ops)
            if not unready and self._is_working(ops, must_work):
                break
            if _first_failure(ops) or ops.f_is(ENDED).sum() > len(settings.processes):
                raise self._exited(ops)
            if unready and unready.is_final:
                raise self._failure(StageName.REQUESTS, unready.reason)
            if now_ns() > deadline and unready:
                raise self._failure(self._http_stage(), f"after {limit}, {unready.reason}")
            if now_ns() > deadline:
                raise self._failure(StageName.PROGRAM, f"your program {self._idleness()} within {limit}")
            if now_ns() > reminder_ns:
                reminder_ns = NEVER
                reason = unready.reason if unready else f"your program {self._idleness()}"
                self._rehearsal.show_wait(f"waiting for up to {limit}; so far, {reason}")
            await asyncio.sleep(_POLL_S)
        self._check_urls()

    async def wait_for_work(self, activity: ActivityWatch | None, pause_files: Mapping[int, Path]) -> None:
        """Wait until the requests have led to work in the database.

        Args:
            activity: Without it, the work is not checked.
            pause_files: The file that pauses each request. Without them, their writes are not told from the others.
        """
        since_ns = now_ns()
        deadline = self._work_deadline_ns()
        has_reports = own_attempts(self._recent_ops(), self._config).any()
        has_only_requests = self._settings.http and not has_reports
        while activity and has_only_requests and (problem := self._lack_of_work(activity, since_ns)):
            if now_ns() > deadline:
                raise self._failure(StageName.DATABASE, problem)
            self.check_running()
            await asyncio.sleep(_POLL_S)
        if activity and self._watch and pause_files:
            requests = [
                request
                for request in self._settings.writing_requests
                if request.must_write or not has_reports
            ]
            await self._prove_writes(self._watch, requests, pause_files)
        if self._watch is None:
            self._rehearsal.note(StageName.DATABASE, "not observed on an attached cluster")
        elif writes := self._writes():
            commonest = sorted(writes, key=lambda change: -len(writes[change]))
            self._rehearsal.note(StageName.DATABASE, f"your program commits: {listed(commonest)}")
        else:
            self._rehearsal.note(StageName.DATABASE, "your program has committed nothing so far")

    def check_running(self) -> None:
        """Check that no process and no sidecar has failed."""
        self._rehearsal.follow_worker()
        if _first_failure(ops := self._recent_ops()):
            raise self._exited(ops)

    async def _prove_writes(
        self, watch: CommitWatch, requests: list[WritingRequest], pause_files: Mapping[int, Path]
    ) -> None:
        """Check that some write depends on each request."""
        for request in requests:
            with watch.decoding_more():
                caused = await self._changes_of(request, watch, pause_files)
            if not caused:
                others = f" (your program commits: {listed(list(self._writes()))})" if self._writes() else ""
                wanted = f"to {request.must_write}" if isinstance(request.must_write, str) else "of data"
                what = f"no write {wanted} was seen to depend on {request.label}{others}"
                raise self._failure(StageName.DATABASE, what, *self._advice_on_writes(request))
            self.caused_changes += tuple((request.key, change) for change in caused)
            if len(requests) > 1:
                self._rehearsal.note(StageName.REQUESTS, f"{request.label} causes: {listed(caused)}")
        if changes := sorted({change for _, change in self.caused_changes}):
            self._rehearsal.note(StageName.REQUESTS, f"{CAUSED_WRITES}{listed(changes)}")

    async def _changes_of(
        self, request: WritingRequest, watch: CommitWatch, pause_files: Mapping[int, Path]
    ) -> list[str]:
        counts = partial(shows_work, request=request, settings=self._settings)
        experiment = PauseExperiment(watch, pause_files[request.key], counts, self.check_running)
        if request.key == LOAD_SCRIPT:
            script_deadline = deadline_ns(self._settings.start_timeout or _SCRIPT_TIMEOUT_S)
            return await experiment.caused_changes(now_ns(), max(self._work_deadline_ns(), script_deadline))
        if others := [file for key, file in pause_files.items() if key != request.key]:
            # Try it alone, because the others may write to the same table. Then try it beside them, because it may
            # need their rows, as a checkout needs a cart.
            with pausing(others):
                caused = await experiment.caused_changes(now_ns(), self._work_deadline_ns())
            return caused or await experiment.caused_changes(now_ns(), self._work_deadline_ns())
        ops = self._recent_ops()
        is_answered = http_ops(ops, self._config.workload) & ops.outcome_is(Outcome.OK)
        return await experiment.caused_changes(
            int(ops.invoke_ns[is_answered].min()), self._work_deadline_ns()
        )

    def _advice_on_writes(self, request: WritingRequest) -> Iterator[str]:
        yield "Check the requests' fields, any login, and that your program commits"
        is_one_of_several = len(self._settings.writing_requests) > 1
        where = "beside that request's url" if is_one_of_several else "in outlast.yaml"
        ignored = [change for change in self._writes() if not shows_work(change, request, self._settings)]
        if ignored and not isinstance(request.must_write, str):
            yield (
                f"Not counted, because a rejected request may do that too: {listed(ignored)}. If that is its real "
                f"work, add must_write: TABLE {where}"
            )
        elif ignored and is_one_of_several:
            yield f"If its work is in another table, add must_write: TABLE {where}"
        option = "" if is_one_of_several else ", or --set workload.command.must_write=false"
        yield (
            "Only if it just reads, if its work is stored much later, or if other work makes the same changes, turn "
            f"this check off with must_write: false {where}{option}"
        )

    def _work_deadline_ns(self) -> int:
        return deadline_ns(max(scaled(_WORK_TIMEOUT_S), (self._settings.learn or 0) + _LATE_S))

    def _lack_of_work(self, activity: ActivityWatch, since_ns: int) -> str:
        """Return why the requests prove nothing, or "". The few writes of the start-up and the login do not count."""
        writes = []
        for change, times in self._writes().items():
            if len(times) > _START_UP_COMMITS or times[-1] > since_ns:
                writes.append(change)
        has_queries = any(survey.queries for survey in self._rehearsal.surveys.values())
        if not (writes or has_queries or activity.read_tables(since_ns)):
            return (
                "no request and no process of your program uses the database, so a failure would test nothing. "
                "Give a URL that writes to it, or set learn to the interval of your rarest job"
            )
        return ""

    def _unready(self, ops: Ops) -> http_start.Unready | None:
        requests, is_patient = self._settings.http, bool(self._settings.start_timeout)
        unready = http_start.unready(ops, self._config.workload, requests, is_patient=is_patient)
        if not unready and len(self._rehearsal.surveys) < len(requests):
            return http_start.Unready("the page to which a URL redirects did not answer")
        return unready

    def _http_stage(self) -> StageName:
        if StageName.PROGRAM not in self._rehearsal.passed:
            return StageName.PROGRAM
        is_logged_in = self._rehearsal.passed.count(StageName.LOGIN) == len(self._settings.login)
        return StageName.REQUESTS if is_logged_in else StageName.LOGIN

    def _check_urls(self) -> None:
        requests = self._settings.http
        if not requests:
            self._rehearsal.note(StageName.PROGRAM, "has started")
        for key, label in enumerate(labels(requests)):
            survey = self._rehearsal.surveys[key]
            seen = http_start.describe_survey(survey)
            if reason := http_start.idle_reason(requests[key], survey, has_login=bool(self._settings.login)):
                raise self._failure(StageName.REQUESTS, f"{label} {reason}")
            self._rehearsal.note(StageName.REQUESTS, f"{label}: {seen}")

    def _writes(self) -> dict[str, list[int]]:
        """Return the times of the program's commits, by change."""
        work_ns = list(self._watch.work_ns.items()) if self._watch else []
        return {change: times for change, times in work_ns if times}

    def _commit_times(self) -> set[int]:
        return {at_ns for times in self._writes().values() for at_ns in times[:2]}

    def _is_connected(self) -> bool:
        return self._watch is None or self._watch.sampler.has_seen_session

    def _is_working(self, ops: Ops, must_work: bool) -> bool:
        if len(self._commit_times()) > 1 or reported_ns(ops, self._config):
            return True
        return not must_work and (self._is_connected() or bool(ops.f_is(ENDED).any()))

    def _idleness(self) -> str:
        if self._watch is None:
            return "reported no operation"
        if self._commit_times():
            return "stopped after its first commit, and made no other"
        if self._is_connected():
            return "connected, but committed no change to a logged table"
        return "was not seen to connect or commit"

    def _exited(self, ops: Ops) -> ProgramNotStartedError:
        failure = _first_failure(ops)
        how = f" ({failure.partition(': ')[0]})" if failure else ""
        return self._failure(StageName.PROGRAM, f"your program exited before any fault was injected{how}")

    def _failure(self, stage: StageName, what: str, *advice: str) -> ProgramNotStartedError:
        has_connected = self._watch is not None and self._watch.sampler.has_seen_session
        warnings = () if has_connected else env_files.warnings_in(Path(self._settings.directory))
        return self._rehearsal.failure(stage, what, *warnings, *advice)


def _first_failure(ops: Ops) -> str:
    """Return the error of the first of the program's processes that failed, or ""."""
    return next(filter(None, map(ops.error_text, np.flatnonzero(ops.f_is(ENDED)).tolist())), "")

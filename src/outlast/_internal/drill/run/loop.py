"""The loop that runs a workload, checks its history and stores it.

    watch ─▶ load ─▶ drive ─▶ stop ─▶ recover ─▶ read back ─▶ judge ─▶ store

Two parts differ between runs. The ``Subject`` is what is tested: a cluster, or an endpoint that only clients can
reach. The ``RunDriver`` decides what happens while the workload runs: it follows a drill's timeline, a user's test
or the schedule of a soak test, or injects nothing. However a run ends, its clients are stopped. ``run_loop``
describes when the recordings are stored. A supervisor ends the run early if one of Outlast's own parts fails.
"""

from __future__ import annotations

import asyncio
import contextlib
from abc import ABC, abstractmethod
from collections.abc import Coroutine, Sequence
from contextlib import AbstractAsyncContextManager, nullcontext
from dataclasses import replace
from pathlib import Path
from typing import Any

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import (
    AbortedError,
    ClusterError,
    ConfigError,
    HistoryError,
    TooBusyError,
    UnavailableError,
)
from outlast._internal.drill.run.conclude import More, RunRecord, RunResult
from outlast._internal.drill.run.own_logs import store_own_logs
from outlast._internal.lab.interfaces.base import Progress
from outlast._internal.lab.interfaces.kept_probes import (
    keeping_probes,
    keeping_probes_of_run,
    without_probes_of_run,
)
from outlast._internal.lab.interfaces.supervisor import TICK_S, OwnFailureError, RunSupervisor
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.history.history import FaultRecord
from outlast._internal.results.history.store import RECORDINGS


class RunDriver(ABC):
    """Starts and stops the workload, and decides what happens while it runs.

    Attributes:
        recovery_s: How long the system under test may take to recover. None means that the drill's setting applies.
    """

    recovery_s: float | None = None

    @property
    def records(self) -> Sequence[FaultRecord]:
        """The faults so far. After ``start_load``, this must always be the same sequence, which is updated in place."""
        return ()

    def watching(self) -> AbstractAsyncContextManager[object]:
        """Return a context that runs the driver's own monitors. The run exits it after the wait for recovery."""
        return nullcontext()

    @abstractmethod
    async def start_load(self) -> int:
        """Start the clients, and return the monotonic time in ns once they are working."""

    @abstractmethod
    async def drive(self) -> None:
        """Drive the run until the workload should end.

        An implementation must heal all but permanent faults before it returns, even after an error or a cancellation.
        """

    @abstractmethod
    async def stop_load(self) -> None:
        """Stop the clients. This method is called even if ``start_load`` failed."""

    def is_judged_after(self, error: BaseException) -> bool:
        """Return whether the run still gets a final read and a verdict after this error or cancellation."""
        return False

    async def review(self, record: RunRecord) -> tuple[RunRecord, More | None]:
        """Return ``record`` with the driver's own observations added, and an optional callback.

        The callback derives extra findings and notes from the run's history.
        """
        return record, None


class Subject(ABC):
    """The target of a run, such as a cluster or an external endpoint.

    Attributes:
        folder: The directory in which the run is stored.
    """

    folder: Path

    def is_stored_if_interrupted(self) -> bool:
        """Return whether to store a run that is cancelled after its workload has started."""
        return False

    def held(self) -> AbstractAsyncContextManager[object]:
        """Return a context that stays open until the run has been checked, for example to keep faults unhealed."""
        return nullcontext()

    def watched(self) -> AbstractAsyncContextManager[object]:
        """Return a context that waits until the subject is healthy, and then observes it until the block ends."""
        return nullcontext()

    async def within_limits(self, work: Coroutine[Any, Any, None]) -> None:
        """Await ``work``. Raises AbortedError if the run exceeds a safety limit."""
        await work

    def load_began(self, start_ns: int, faults: Sequence[FaultRecord]) -> None:  # noqa: B027 - optional
        """Called when the workload has started."""

    def load_ended(self, end_ns: int) -> None:  # noqa: B027 - optional
        """Called when the workload has ended, before its clients are stopped."""

    async def recover(
        self, faults: Sequence[FaultRecord], timeout_s: float | None
    ) -> tuple[float | None, str]:
        """Wait until the subject is healthy.

        Returns:
            The seconds from the last healing until the subject was healthy (None if unknown), and a
                description of any remaining problem ("" if none).
        """
        return None, ""

    def secrets(self) -> Sequence[str]:
        """Return the values to redact from the workers' logs."""
        return ()

    @abstractmethod
    async def judge(self, record: RunRecord, more: More | None) -> RunResult:
        """Do the final read, check the history and store the run."""

    @abstractmethod
    async def store_error(self, record: RunRecord, error: Exception) -> Finding:
        """Store a run that ended with an error, and return the finding that describes it. Raises HistoryError."""


async def run_loop(subject: Subject, driver: RunDriver, say: Progress) -> RunResult:
    """Execute a run, check it, store it, and return the result.

    A run that is cancelled is stored only if the subject or the driver asks for that.

    Raises:
        UnavailableError, ConfigError: The run is not possible here. Nothing is stored.
        AbortedError: An UnavailableError that is not skippable occurred after the workload had started, or a part
            of Outlast failed and the run could not be checked. The recordings are stored first.
        Exception: Any other error that ended the run. The recordings are stored first. If overload of this
            machine may have caused a ClusterError, a TooBusyError is raised instead.
    """
    record = RunRecord((), (), 0, 0, complete=False, rejoin_s=None, trouble="")
    supervisor = RunSupervisor(subject.folder / RECORDINGS)

    async def load_and_drive() -> None:
        nonlocal record
        async with keeping_probes():
            record = replace(record, start_ns=await driver.start_load())
        subject.load_began(record.start_ns, driver.records)
        async with without_probes_of_run():
            await driver.drive()

    async def store(error: Exception) -> Finding | None:
        with contextlib.suppress(HistoryError):  # do not hide the error that ended the run
            ended = replace(record, faults=tuple(driver.records), end_ns=now_ns(), complete=False)
            finding = await subject.store_error(ended, error)
            say(f"the partial recording is in {subject.folder}")
            return finding
        return None

    try:
        async with subject.held(), keeping_probes_of_run():
            async with supervisor.running(), subject.watched(), driver.watching():
                try:
                    await supervisor.guard(subject.within_limits(load_and_drive()))
                    record = replace(record, complete=True)
                except OwnFailureError:
                    if supervisor.is_lab_lost or not record.start_ns:
                        raise
                    say(f"{supervisor.failure}; stopping the run")
                except BaseException as error:
                    if not driver.is_judged_after(error):
                        raise
                finally:
                    record = replace(record, end_ns=now_ns())
                    subject.load_ended(record.end_ns)
                    await asyncio.shield(driver.stop_load())
                rejoin_s, trouble = await subject.recover(driver.records, driver.recovery_s)
            record = replace(
                record,
                faults=tuple(driver.records),
                start_ns=record.start_ns or record.end_ns,
                rejoin_s=rejoin_s,
                trouble=trouble,
            )
            record = _supervised(record, supervisor, subject)
            return await subject.judge(*await driver.review(record))
    except asyncio.CancelledError:
        if record.start_ns and subject.is_stored_if_interrupted():
            await store(AbortedError("interrupted"))
        raise
    except Exception as error:
        if supervisor.failure:
            if not supervisor.is_lab_lost:
                store_own_logs(supervisor, subject.folder, subject.secrets())
            failure = OwnFailureError(
                supervisor.failure, hint=f"read the logs in {subject.folder}, and repeat the run"
            )
            await store(failure)
            raise failure from error
        if isinstance(error, UnavailableError) and record.start_ns and not error.is_skippable:
            cause = AbortedError(f"aborted: {error.message}", hint=error.hint)
            await store(cause)
            raise cause from error
        if isinstance(error, UnavailableError | ConfigError):
            raise
        finding = await store(error)
        if finding and isinstance(error, ClusterError) and finding.verdict is Verdict.INVALID:
            raise TooBusyError(finding.summary, hint=error.hint) from error
        raise


def _supervised(record: RunRecord, supervisor: RunSupervisor, subject: Subject) -> RunRecord:
    """Return the record with what the supervisor saw. If a part of Outlast failed, store the logs."""
    if supervisor.failure:
        store_own_logs(supervisor, subject.folder, subject.secrets())
    # On average, a stall begins half a tick before it is seen, and ends half a tick after it was last seen.
    stalls = tuple((stall.end_ns, stall.length_s + TICK_S) for stall in supervisor.stalls)
    return replace(record, own_failure=supervisor.failure, stalls=stalls)

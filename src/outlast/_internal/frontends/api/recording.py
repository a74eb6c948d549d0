"""A recorded workload that runs alongside a test, and its result."""

from __future__ import annotations

import asyncio
import secrets
import shutil
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from types import TracebackType
from typing import Final

from outlast._internal.base.config import DrillSpec
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ClusterError, ConfigError
from outlast._internal.base.secrets import redacted_command
from outlast._internal.drill.run.conclude import RunResult
from outlast._internal.drill.run.drill import run_drill
from outlast._internal.drill.run.injections import Injections
from outlast._internal.drill.run.load import CLIENT_HOST
from outlast._internal.drill.run.manual_nemesis import ManualNemesis
from outlast._internal.drill.run.prepare import plan_drill, prepare_drill
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.drill.workloads.base import OwnProgram
from outlast._internal.frontends.api.loop_thread import LoopThread
from outlast._internal.lab.hosts.state import new_run_folder
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.history.programs import OUTPUT_FILE
from outlast._internal.results.report.findings import CheckResult

LONGEST_S: Final = 24 * 3600.0
SEED_BITS: Final = 31
OUTPUT: Final = OUTPUT_FILE
LOST: Final = ("lost_writes", "rows_as_acked", "set_full")
"""The checkers that compare the acknowledged writes with the stored data."""


@dataclass(frozen=True, slots=True)
class Recorded:
    """The result of a recording.

    Fields such as ``outage_s`` have the same meaning as in ``outlast drill --json``, and are None if the workload
    does not measure them. ``store`` is the run's directory, which you can pass to ``outlast report`` or ``outlast
    check``.
    """

    verdict: str
    acked: int
    acked_lost: int | None
    outage_s: float | None
    availability: float | None
    two_writers_s: float | None
    replicas_equal: bool | None
    store: Path
    document: Mapping[str, JSON]
    checks: tuple[CheckResult, ...]
    fast_forward: bool = False
    """Whether Outlast made the cluster react to a failure without waiting for its detection timeout.

    If so, ``outage_s`` and ``availability`` are unrealistically good.
    """
    connect_outage_s: float | None = None
    """The longest period in which new connections could not commit.

    A downtime limit (``outage_s``) applies to this value as well as to the workload's own outage.
    """

    def complaints(self, names: tuple[str, ...] = ()) -> list[str]:
        """Return a line for each check that did not pass, with its first piece of evidence.

        If ``names`` is not empty, only the checks with those names are considered.
        """
        return [
            f"{check.name}: {check.verdict}: {check.summary}"
            + (f" ({check.evidence[0].message})" if check.evidence else "")
            for check in self.checks
            if check.verdict is not Verdict.PASS and (not names or check.name in names)
        ]

    def assert_passed(self) -> None:
        """Assert that the verdict is ``pass``. Which checks ran depends on the workload."""
        if self.verdict != "pass":
            raise AssertionError("\n".join([f"{self.verdict}; stored in {self.store}", *self.complaints()]))

    def assert_no_lost_writes(self) -> None:
        """Assert that no committed write was lost. This also fails if data loss could not be determined."""
        if not any(check.name in LOST and not _is_unmeasured(check) for check in self.checks):
            raise ConfigError(
                "this workload cannot detect lost writes, because its writes are not unique",
                hint='use history("append")',
            )
        if wrong := self.complaints(LOST):
            raise AssertionError("\n".join([*wrong, f"stored in {self.store}"]))


class Recording:
    """A workload that runs from ``start`` to ``stop``, or for the duration of a ``with`` block.

    When it stops, its history is checked and ``result`` becomes available. The history includes any faults that were
    injected while it ran. Raises ConfigError or UnavailableError if the cluster cannot run the workload.
    """

    def __init__(
        self, runner: LoopThread, cluster: Cluster, injections: Injections, drill: DrillSpec
    ) -> None:
        self._runner = runner
        self._cluster = cluster
        self._injections = injections
        self._drill = drill
        self._prepared = prepare_drill(plan_drill(drill, cluster.spec), cluster)
        self._hand: ManualNemesis | None = None
        self._work: asyncio.Task[RunResult] | None = None
        self._result: Recorded | None = None
        self._log_bytes = 0
        self.folder = new_run_folder(drill.name)

    def output(self) -> list[str]:
        """Return the lines that the workload's program printed, as for ``command`` or ``pgbench``.

        Raises ConfigError if the workload runs no program, or if the recording has not stopped.
        """
        if not (self.folder / OUTPUT).exists():
            raise ConfigError(
                "this recording has no output",
                hint='output is available only for history("command", argv=[...]), after stop()',
            )
        return (self.folder / OUTPUT).read_text(errors="replace").splitlines()

    @property
    def is_running(self) -> bool:
        """Whether the recording has started and not yet stopped."""
        return self._work is not None and self._result is None

    @property
    def is_judged(self) -> bool:
        """Whether the recording has stopped and has a result."""
        return self._result is not None

    @property
    def result(self) -> Recorded:
        """The result of the checks. Raises ConfigError if the recording has not stopped."""
        if self._result is None:
            raise ConfigError(
                "the recording is still running, or was never started",
                hint="call stop(), or leave the with block",
            )
        return self._result

    def start(self) -> Recording:
        """Start the workload, and wait until its first operations have succeeded. Raises ClusterError."""
        self._runner.run(self._begin())
        return self

    def stop(self) -> Recorded:
        """Heal all faults, stop the workload, wait for a healthy cluster, read the data back and check it.

        A failed check is reported in the result and does not raise an exception. Calling this again returns the same
        result.
        """
        if self._result is None:
            outcome = self._runner.run(self._end(), finish=True)
            self._result = _recorded(outcome)
        return self._result

    def abandon(self) -> None:
        """Stop the workload without checking it. The recorded history stays in the run's directory."""
        if self.is_running:
            self._runner.run(self._cancel(), finish=True)

    def __enter__(self) -> Recording:
        return self.start()

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None,
                 trace: TracebackType | None) -> None:  # fmt: skip
        if error is not None and not isinstance(error, Exception):
            self.abandon()  # after Ctrl-C, the user does not want to wait for a verdict
            return
        try:
            self.stop()
        except Exception as worse:
            if error is None:
                raise
            error.add_note(f"In addition, the recorded history could not be checked: {worse}")

    def operator_acts(self, action: str | None = None, *, words: str | None = None) -> None:
        """Record a manual action by an operator, for systems without a cluster manager.

        ``words`` is an alias of ``action``.
        """
        given = [text for text in (action, words) if text is not None]
        if len(given) != 1:
            raise TypeError("operator_acts() takes exactly one argument, a description of the action")
        if self.is_running and self._hand is not None and self._hand.operator_acted is not None:
            self._hand.operator_acted(given[0])

    async def _begin(self) -> None:
        if self._work is not None:
            raise ConfigError("a recording can be started only once")
        self._log_bytes = self._logged()
        self._hand = ManualNemesis(self._injections)
        work = asyncio.create_task(
            run_drill(
                self._cluster,
                self._prepared,
                RunRequest(
                    seed=secrets.randbits(SEED_BITS),
                    replay=redacted_command(sys.argv),
                    new_folder=lambda _name: self.folder,
                ),
                nemesis=self._hand,
            )
        )
        begun = asyncio.create_task(self._hand.begun.wait())
        try:
            await asyncio.wait({work, begun}, return_when=asyncio.FIRST_COMPLETED)
        except asyncio.CancelledError:
            work.cancel()
            await asyncio.gather(work, return_exceptions=True)
            raise
        finally:
            begun.cancel()
        if work.done():
            work.result()  # the run ended before the workload started, so raise its error
        self._work = work

    async def _cancel(self) -> None:
        if self._work is not None:
            self._work.cancel()
            await asyncio.gather(self._work, return_exceptions=True)
            self._work = None

    def _logged(self) -> int:
        """Return the current size of the workload's log in bytes. Earlier recordings on this lab wrote to it too."""
        host = self._cluster.lab.hosts.get(CLIENT_HOST)
        logs = [host.folder / f"log/{name}.log" for name in self._drill.workload] if host else []
        return sum(log.stat().st_size for log in logs if log.exists())

    async def _end(self) -> RunResult:
        if self._hand is None or self._work is None:
            raise ClusterError("the recording was never started")
        self._hand.ending.set()
        outcome = await asyncio.shield(self._work)
        for name in self._drill.workload:
            if isinstance(WORKLOADS[name], OwnProgram) and not (self.folder / OUTPUT).exists():
                log = self._cluster.lab.hosts[CLIENT_HOST].folder / f"log/{name}.log"
                with log.open("rb") as source, (self.folder / OUTPUT).open("wb") as target:
                    source.seek(self._log_bytes)
                    shutil.copyfileobj(source, target)
        return outcome


def _is_unmeasured(check: CheckResult) -> bool:
    return check.name == "lost_writes" and check.verdict is Verdict.PASS and check.value is None


def _recorded(result: RunResult) -> Recorded:
    report = result.report()
    return Recorded(
        verdict=report.verdict,
        acked=report.acked,
        acked_lost=None if report.acked_lost is None else int(report.acked_lost),
        outage_s=report.outage_s,
        connect_outage_s=report.connect_outage_s,
        availability=report.availability,
        two_writers_s=report.two_writers_s,
        replicas_equal=report.replicas_equal,
        store=result.folder,
        document=report.to_document(),
        checks=report.checks,
        fast_forward=report.fast_forward,
    )

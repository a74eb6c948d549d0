"""A campaign: runs drills many times, several at once, to measure how often they fail.

A cell is one combination of settings. Runs start in rounds that cover every cell, so that a change in the
machine's load affects all cells equally. Runs with the same number have the same seed. Each result is written
to disk before it is acted on, so a killed campaign resumes without losing or repeating a verdict.

If overload or an error leaves a run without a verdict, the attempt is listed, the run is retried, and the concurrency
limit is lowered by one. A failure on a reused lab counts like any other, and is then repeated on a fresh lab. The
repeat is stored as a separate row.
"""

from __future__ import annotations

import asyncio
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from itertools import product
from typing import Final, Protocol, runtime_checkable

from outlast._internal.base.clock import deadline_ns, now_ns
from outlast._internal.experiments.campaigns.executor import TRIES_MAX, Executor, ReusesLabs
from outlast._internal.experiments.campaigns.outcome import RunEnd, inconclusive_attempt, row
from outlast._internal.results.history.campaigns import DRILL, SYSTEM, CampaignPlan, CampaignRows, CampaignRun
from outlast._internal.results.report.statistics import wilson
from outlast._internal.results.report.suite_report import SKIPPED

REUSE_ROUND: Final = 20
"""How many runs of one cell (combination of settings) start in a row when labs are reused.

The runs are grouped because only a run with the same settings can reuse a lab.
"""


@dataclass(frozen=True, slots=True)
class Until:
    """The conditions that end a campaign.

    Attributes:
        runs: The number of runs for each cell, which is one combination of settings.
        failure: Whether to stop after the first failure.
        within: A cell gets no further runs once the confidence interval of its failure rate has at most this
            half-width.
        time_s: Start no new run after this many seconds.
    """

    runs: int
    failure: bool = False
    within: float | None = None
    time_s: float | None = None


@dataclass(frozen=True, slots=True)
class _Run:
    """One planned run.

    Attributes:
        tries: The number of attempts, including the current one.
        is_repeat: Whether it repeats, on a fresh lab, a run that failed on a reused lab.
    """

    cell: tuple[str, ...]
    number: int
    tries: int = 1
    is_repeat: bool = False

    @property
    def settings(self) -> str:
        return " ".join(self.cell)


@runtime_checkable
class RunsCells(Protocol):
    """An executor that is given a run's settings directly, instead of a command line."""

    places: int

    async def run_cell(self, settings: str, seed: int) -> RunEnd:
        """Make one run with these settings. If the call is cancelled, it cleans up the run."""
        ...


class Campaign:
    """Executes the planned runs that have no stored result yet.

    Args:
        say: Receives a progress message for each run that finishes or is retried.
        round_runs: How many runs with one combination of settings start in a row, before the next combination has
            its turn. The default is 1, or ``REUSE_ROUND`` if labs are reused.
        tries: The maximum number of attempts for a run that overload or an error leaves without a verdict.
        plan: The plan with the real arguments, if the store has it without its secrets.
    """

    def __init__(
        self,
        store: CampaignRows,
        executor: Executor | RunsCells,
        until: Until,
        say: Callable[[str], None],
        *,
        round_runs: int | None = None,
        tries: int = TRIES_MAX,
        plan: CampaignPlan | None = None,
    ) -> None:
        self._store = store
        plan = plan or store.plan
        self._command = plan.command
        self._real_cells = dict(zip(store.plan.cells, plan.cells, strict=True))
        self._executor = executor
        self._until = until
        self._say = say
        self._round_runs = round_runs or (REUSE_ROUND if store.plan.reuse_labs else 1)
        self._tries = tries
        self._places_max = sys.maxsize
        self._again: list[_Run] = []
        self._repeats = [self._repeat_of(run) for run in store.runs if self._needs_repeat(run)]
        self._verdicts = Counter((run.settings, run.verdict) for run in store.runs)
        self._left = self._missing()
        self._wanted = until.runs * len(store.plan.cells)

    @property
    def _places(self) -> int:
        return min(self._executor.places, self._places_max)

    async def run(self) -> None:
        """Run the campaign to its end. Cancelling it stops and cleans up the active runs. Raises HistoryError."""
        last_ns = None if self._until.time_s is None else deadline_ns(self._until.time_s)
        running: dict[asyncio.Task[RunEnd], tuple[_Run, int]] = {}
        try:
            while True:
                while len(running) < self._places and (run := self._next(last_ns)) is not None:
                    running[asyncio.create_task(self._make(run))] = run, self._places
                if not running:
                    return
                ended, _ = await asyncio.wait(running, return_when=asyncio.FIRST_COMPLETED)
                for task in ended:
                    self._take(*running.pop(task), task.result())
        finally:
            for task in running:
                task.cancel()
            await asyncio.gather(*running, return_exceptions=True)
            self._store.close()

    async def _make(self, run: _Run) -> RunEnd:
        if isinstance(self._executor, RunsCells):
            return await self._executor.run_cell(run.settings, self._store.plan.seed + run.number)
        if self._store.plan.reuse_labs and not run.is_repeat and isinstance(self._executor, ReusesLabs):
            return await self._executor.run_reusing_lab(self._words(run))
        return await self._executor.run(self._words(run))

    def _needs_repeat(self, run: CampaignRun) -> bool:
        is_repeated = (run.settings, run.number) in self._store.repeats
        return run.on_reused_lab and run.verdict == "fail" and not is_repeated

    def _repeat_of(self, run: CampaignRun) -> _Run:
        cell = next(cell for cell in self._store.plan.cells if " ".join(cell) == run.settings)
        return _Run(cell, run.number, is_repeat=True)

    def _missing(self) -> Iterator[_Run]:
        """Yield the runs that have no stored result yet, taking the combinations of settings in turn."""
        done = {(run.settings, run.number) for run in self._store.runs}
        plan, runs, step = self._store.plan, self._until.runs, self._round_runs
        for first in range(0, runs, step):
            for cell, number in product(plan.cells, range(first, min(first + step, runs))):
                run = _Run(cell, number)
                if (run.settings, number) not in done:
                    yield run

    def _next(self, last_ns: int | None) -> _Run | None:
        """Return the next run to start, or None if no more are needed."""
        if self._repeats:  # checked first, because the failure that ends a campaign must also be repeated
            return self._repeats.pop()
        failed = any(verdict == "fail" for _settings, verdict in self._verdicts)
        if (last_ns is not None and now_ns() >= last_ns) or (self._until.failure and failed):
            return None
        if self._again:
            return self._again.pop()
        return next((run for run in self._left if not self._is_known(run.settings)), None)

    def _is_known(self, settings: str) -> bool:
        """Return whether these settings need no more runs: a run was skipped, or the failure rate is precise enough."""
        if self._verdicts[settings, SKIPPED]:
            return True
        failed = self._verdicts[settings, "fail"]
        low, high = wilson(failed, failed + self._verdicts[settings, "pass"])
        return self._until.within is not None and (high - low) / 2 <= self._until.within

    def _words(self, run: _Run) -> list[str]:
        words = list(self._command)
        for text in self._real_cells[run.cell]:
            key, _equals, value = text.partition("=")
            words += {DRILL: [value], SYSTEM: ["--system", value]}.get(key, ["--set", text])
        return [*words, "--seed", str(self._store.plan.seed + run.number)]

    def _take(self, run: _Run, places: int, end: RunEnd) -> None:
        """Store a run's result, or queue the run for a retry.

        Args:
            places: The concurrency limit when the run started. A retry lowers the limit to one below this value, so
                several runs that suffer from the same overload lower it only once.
        """
        seed = self._store.plan.seed + run.number
        label = f"seed {seed} with {run.settings}" if run.settings else f"seed {seed}"
        attempt = inconclusive_attempt(end, label, run.tries)
        if attempt is not None:
            self._store.add_attempt(attempt)
        again = attempt is not None and run.tries < self._tries
        if again or end.document.get("verdict") == "pass":
            self._store.discard(str(end.document.get("store") or ""))
        if again:
            self._places_max = max(1, min(self._places_max, places - 1))
            self._say(f"retrying a run and limiting parallel runs to {self._places}: {end.disturbed}")
            (self._repeats if run.is_repeat else self._again).append(replace(run, tries=run.tries + 1))
            return
        done = row(run.settings, run.number, seed, run.tries, end)
        if run.is_repeat:
            self._store.add(replace(done, is_repeat=True))
            self._say(f"seed {done.seed} failed on a reused lab; on a fresh lab: {done.verdict}")
            return
        if done.verdict == SKIPPED and self._verdicts[run.settings, SKIPPED]:
            return  # another run of this cell has already recorded the skip
        self._store.add(done)
        self._verdicts[run.settings, done.verdict] += 1
        self._say(self._progress(done))
        if self._needs_repeat(done):
            self._repeats.append(self._repeat_of(done))

    def _progress(self, run: CampaignRun) -> str:
        settings = f" {run.settings}" if run.settings else ""
        why = f": {run.reason}" if run.reason else ""
        failed = sum(count for (_cell, verdict), count in self._verdicts.items() if verdict == "fail")
        return (
            f"{len(self._store.runs)} of {self._wanted} runs done, {failed} failed; latest: "
            f"{run.verdict}{settings}{why}"
        )

"""Runs random scenarios on a simulated cluster in worker processes, and groups the findings (see ``Suspect``).

A scenario is a random sequence of faults. The search first simulates batches of consecutive seeds. It then groups
similar failures into "suspects", and minimises a few scenarios of each suspect.

A scenario and its result depend only on the cluster and the seed. Among failing scenarios that differ only in timing,
the one with the lowest seed is kept. A search of a fixed number of scenarios therefore gives the same suspects
however the seeds are divided among workers.
"""

from __future__ import annotations

import math
import random
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from outlast._internal.base.config import ClusterSpec, DrillSpec, to_document
from outlast._internal.base.errors import UnavailableError
from outlast._internal.experiments.campaigns.executor import Executor, LocalExecutor, together
from outlast._internal.experiments.campaigns.outcome import REFUSED
from outlast._internal.experiments.simulated.batch import (
    BATCH_JSON,
    RESULT_JSON,
    BatchResult,
    ScenarioError,
    ShapeTally,
    SimulationBatch,
    check_simulation,
)
from outlast._internal.experiments.simulated.findings import ScenarioShape, suspect_drill
from outlast._internal.experiments.simulated.grouping import CANDIDATES_MAX, FindingGroup, grouped
from outlast._internal.experiments.simulated.scenarios import ScenarioSpace
from outlast._internal.experiments.simulated.shrinking import SimulatedFinding
from outlast._internal.lab.interfaces.simulation import SimulatedRun, SimulationError
from outlast._internal.results.history.assessment import FindingKind

BATCH_SIZES: Final = (100, 500)
"""The number of scenarios in a worker's first batch, and the maximum to which its later batches grow.

Small batches are wasteful because each one starts a process. Large ones lose more work on Ctrl-C.
"""
EXPLORING_SHARE: Final = 0.8
"""The fraction of the time budget for simulating random scenarios. The rest is for minimising those that fail."""
START_S: Final = 2.0
"""The time that a worker takes to start. It is subtracted from the remaining budget."""
POLISH_RUNS: Final = (16, 120)
"""The bounds of the approximate budget of simulated runs for minimising one failing scenario.

The search allows one such run for every four random scenarios that it simulated. The scenarios to minimise get equal
shares of those runs, within these bounds.
"""
POLISH_BATCH_RUNS: Final = 500


class BatchExecutor(LocalExecutor):
    """A LocalExecutor for work that starts no lab."""

    async def _wait_for_turn(self) -> None:
        """Do not wait: without labs, there are no starts to stagger."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SearchLimits:
    """When a search ends: after ``scenarios`` scenarios or after ``seconds``, whichever comes first.

    If ``keep_going`` is false, it also ends at the first error in the simulation itself. It always ends if most
    scenarios of a batch have such an error.
    """

    scenarios: int | None = None
    seconds: float | None = None
    keep_going: bool = True


@dataclass(frozen=True, slots=True, kw_only=True)
class Suspect:
    """One way in which the simulated cluster fails. Only a real run of its drill can confirm it.

    Attributes:
        shape: A description of each step of ``drill``: its fault, and the initial role of the node that it targets.
        seed: The random seed that reproduces ``run`` when ``drill`` is simulated.
        times: How many scenarios had this finding, with the same faults or with equivalent ones.
        shown: How many of the ``tried`` other seeds reproduced the failure.
        tried: The number of other seeds with which the drill was simulated, or 0 if it was not minimised.
    """

    kind: FindingKind
    drill: DrillSpec
    shape: tuple[str, ...]
    seed: int
    times: int
    run: SimulatedRun
    shown: int = 0
    tried: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class SimulatedSearchResult:
    """What a search of a simulated cluster found.

    ``suspects`` lists the failures, the most severe first. ``version`` identifies the simulated software, and is ""
    if no batch of scenarios has finished.
    """

    scenarios: int
    seconds: float
    version: str
    warnings: tuple[str, ...]
    not_modelled: tuple[str, ...]
    suspects: tuple[Suspect, ...]
    errors: tuple[ScenarioError, ...]


class SimulatedSearch:
    """A search of a simulated cluster for schedules of faults that break it.

    ``result`` returns the findings so far, even if ``run`` was cancelled or raised an error.

    The constructor raises UnavailableError if the cluster cannot be simulated.
    """

    def __init__(
        self, spec: ClusterSpec, executor: Executor, seed: int, say: Callable[[str], None] = lambda _: None
    ) -> None:
        check_simulation(spec)
        self._space = ScenarioSpace.without_faults(spec)
        self._batch = SimulationBatch(cluster=to_document(spec))
        self._executor, self._say = executor, say
        # Hash the seed, so that searches with adjacent seeds do not explore overlapping ranges of scenarios.
        self._first_seed = random.Random(seed).getrandbits(32)
        self._explored: dict[int, BatchResult] = {}
        self._polished: dict[ScenarioShape, SimulatedFinding] = {}
        self._polish_errors: list[ScenarioError] = []
        self._keep_going = True
        self._seconds = 0.0

    async def run(self, limits: SearchLimits) -> None:
        """Simulate random scenarios, and then minimise a few from each group of findings.

        Raises UnavailableError or SimulationError.
        """
        started_s, budget_s = time.monotonic(), math.inf if limits.seconds is None else limits.seconds
        self._keep_going = limits.keep_going
        try:
            await self._explore(limits.scenarios, started_s + EXPLORING_SHARE * budget_s)
            await self._polish(started_s + budget_s)
        finally:
            self._seconds = time.monotonic() - started_s

    def result(self) -> SimulatedSearchResult:
        """Return the findings so far."""
        batches = list(self._counted())
        return SimulatedSearchResult(
            scenarios=sum(batch.scenarios for batch in batches),
            seconds=self._seconds,
            version=batches[0].version if batches else "",
            warnings=tuple(dict.fromkeys(warning for batch in batches for warning in batch.warnings)),
            not_modelled=batches[0].not_modelled if batches else (),
            suspects=tuple(self._suspect(group, number) for number, group in enumerate(self._groups(), 1)),
            errors=(*(error for batch in batches for error in batch.errors), *sorted(self._polish_errors)),
        )

    async def _explore(self, scenarios: int | None, until_s: float) -> None:
        handed_out, is_over = 0, False

        async def work() -> None:
            nonlocal handed_out, is_over
            size = BATCH_SIZES[0]
            while not is_over and handed_out != scenarios:
                if handed_out >= BATCH_SIZES[0] and _left_s(until_s) == 0:
                    return
                count = size if scenarios is None else min(size, scenarios - handed_out)
                first_seed, handed_out = self._first_seed + handed_out, handed_out + count
                batch = replace(self._batch, first_seed=first_seed, scenarios=count)
                result = self._explored[first_seed] = await self._run_batch(batch, until_s)
                is_broken = 2 * len(result.errors) > result.scenarios
                is_over |= is_broken or (bool(result.errors) and not self._keep_going)
                done = sum(batch.scenarios for batch in self._counted())
                self._say(f"{done:,} scenarios simulated; suspects so far: {len(self._groups())}")
                size = min(2 * size, BATCH_SIZES[1])

        await together(work() for _ in range(self._executor.places))

    async def _polish(self, until_s: float) -> None:
        groups, places = self._groups(), self._executor.places
        # Each group of similar failures has a few candidate scenarios to minimise, best first. List every group's
        # best candidate before any second-best one, so that the lesser candidates are skipped if time is short.
        tallies = [
            tally for n in range(CANDIDATES_MAX) for group in groups for tally in group.shapes[n : n + 1]
        ]
        if not tallies:
            return
        scenarios = sum(batch.scenarios for batch in self._counted())
        runs = max(POLISH_RUNS[0], min(POLISH_RUNS[1], scenarios // (4 * len(tallies))))
        count = min(len(tallies), max(places, math.ceil(len(tallies) * runs / POLISH_BATCH_RUNS)))
        # Distribute the candidates round-robin, so that each batch starts with one of the most important ones.
        parts = (tallies[start::count] for start in range(count))
        self._say(f"shrinking {len(groups)} suspects")

        async def work() -> None:
            while _left_s(until_s) != 0 and (part := next(parts, None)):
                batch = replace(self._batch, polish=tuple(tally.first for tally in part), polish_runs=runs)
                result = await self._run_batch(batch, until_s)
                self._polish_errors += result.errors
                for tally, finding in zip(part, result.polished, strict=False):
                    self._polished[tally.shape] = finding

        await together(work() for _ in range(places))

    async def _run_batch(self, batch: SimulationBatch, until_s: float) -> BatchResult:
        batch = replace(batch, seconds=_left_s(until_s), keep_going=self._keep_going)
        with tempfile.TemporaryDirectory(prefix="outlast-batch-") as folder:
            file = Path(folder, "batch.json").absolute()
            file.write_bytes(BATCH_JSON.dump_json(batch))
            end = await self._executor.run(["search", "--simulate", "--batch", str(file)])
        if error := end.document.get("error"):
            if end.code == REFUSED:
                raise UnavailableError(error["message"], hint=error.get("hint"))
            seeds = (
                f" while simulating {batch.scenarios} scenarios, starting at seed {batch.first_seed}"
                if batch.scenarios
                else ""
            )
            raise SimulationError(f"a worker failed{seeds}: {error['message']}", hint=error.get("hint"))
        result = RESULT_JSON.validate_python(end.document)
        other = next(iter(self._explored.values()), result)
        if other.version != result.version:
            raise UnavailableError(
                f"workers are simulating different versions: {other.version} and {result.version}",
                hint="install the same version on every worker",
            )
        return result

    def _counted(self) -> Iterator[BatchResult]:
        """Yield the batches in seed order, up to the one whose error ended the search.

        Later batches are ignored, because whether they ran depends on the workers' timing.
        """
        for _, batch in sorted(self._explored.items()):
            yield batch
            if batch.errors and not self._keep_going:
                return

    def _groups(self) -> list[FindingGroup]:
        tallies = (tally for batch in self._counted() for tally in batch.tallies)
        return grouped(self._space, map(self._best, tallies))

    def _best(self, tally: ShapeTally) -> ShapeTally:
        """Return the tally with its example scenario replaced by the minimised one, if it has been minimised.

        Minimising can change the scenario's steps, so the tally's ``shape`` is computed again.
        """
        if (finding := self._polished.get(tally.shape)) is None:
            return tally
        return ShapeTally(ScenarioShape.of(self._space, finding.kind, finding.scenario), finding, tally.times)

    def _suspect(self, group: FindingGroup, number: int) -> Suspect:
        tally = group.shapes[0]
        finding = tally.first
        drill = suspect_drill(self._space, finding.kind, finding.scenario)
        return Suspect(
            kind=finding.kind,
            drill=replace(drill, name=f"suspect-{number}-{finding.kind.replace('_', '-')}"),
            shape=tally.shape.steps,
            seed=finding.seed,
            times=group.times,
            run=finding.run,
            shown=finding.shown,
            tried=finding.tried,
        )


def _left_s(until_s: float) -> float | None:
    """Return the time that is available to a worker that starts now, or None if there is no limit."""
    return None if until_s == math.inf else max(0.0, until_s - time.monotonic() - START_S)

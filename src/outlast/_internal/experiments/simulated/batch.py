"""The work of one worker process in a simulated fault search.

A batch holds either a range of seeds or a list of failing scenarios. Each seed selects a fault scenario to simulate.
Each failing scenario is minimised (see ``ScenarioSimplifier``). Outlast runs a batch as ``outlast search --simulate
--batch FILE``.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from pydantic import TypeAdapter

from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.config.stored import stored_cluster
from outlast._internal.base.config.writing import written_drill
from outlast._internal.base.errors import UnavailableError
from outlast._internal.experiments.simulated.findings import ScenarioShape, findings, scenario_drill
from outlast._internal.experiments.simulated.scenarios import RandomScenario, ScenarioSpace
from outlast._internal.experiments.simulated.shrinking import ScenarioSimplifier, SimulatedFinding, reduced
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.lab.interfaces.simulation import SimulatedRun, SimulationError, Simulator


@dataclass(frozen=True, slots=True, kw_only=True)
class SimulationBatch:
    """A request to a worker.

    Attributes:
        cluster: The cluster's spec, in the form that ``to_document`` returns.
        seconds: The time limit. Once it has passed, the worker starts no further seed or finding, except that it
            always processes the first one.
        keep_going: Whether to continue with the next seed after a simulation error.
        polish_runs: The approximate maximum number of simulated runs to spend on minimising each finding in
            ``polish``.
    """

    cluster: Mapping[str, Any]
    first_seed: int = 0
    scenarios: int = 0
    seconds: float | None = None
    keep_going: bool = True
    polish: tuple[SimulatedFinding, ...] = ()
    polish_runs: int = 0


@dataclass(frozen=True, slots=True, order=True)
class ScenarioError:
    """An error in the simulation itself, with the seed that caused it.

    Attributes:
        drill: The text of the drill file if the error occurred in a shrunk scenario, or "" if it occurred in
            the seed's original scenario.
    """

    seed: int
    message: str
    drill: str = ""


@dataclass(slots=True)
class ShapeTally:
    """A count of the findings whose scenarios differ only in timing. ``first`` is the one that represents them."""

    shape: ScenarioShape
    first: SimulatedFinding
    times: int = 0


@dataclass(slots=True, kw_only=True)
class BatchResult:
    """A worker's results.

    ``polished`` holds the minimised findings, in the order of the request. It is shorter than the request's list if
    the time ran out.
    """

    version: str
    warnings: tuple[str, ...]
    not_modelled: tuple[str, ...]
    scenarios: int = 0
    tallies: list[ShapeTally] = field(default_factory=list)
    polished: list[SimulatedFinding] = field(default_factory=list)
    errors: list[ScenarioError] = field(default_factory=list)


BATCH_JSON: Final = TypeAdapter(SimulationBatch)
RESULT_JSON: Final = TypeAdapter(BatchResult)


def check_simulation(spec: ClusterSpec) -> None:
    """Raise UnavailableError if a cluster cannot be simulated."""
    if obstacle := system(spec.system).simulation_obstacle(spec):
        raise UnavailableError(obstacle, hint="omit --simulate to search on real clusters")


@contextlib.contextmanager
def simulation(spec: ClusterSpec) -> Iterator[tuple[Simulator, ScenarioSpace]]:
    """Yield a cluster's simulator and its scenarios. Raises UnavailableError."""
    check_simulation(spec)
    with system(spec.system).simulator(spec) as simulator:
        yield simulator, ScenarioSpace.of(spec, simulator.faults)


def run_batch(batch: SimulationBatch, is_cancelled: Callable[[], bool] = lambda: False) -> BatchResult:
    """Run a batch. Raises ConfigError or UnavailableError, or KeyboardInterrupt if it is cancelled."""
    started_s = time.monotonic()
    with simulation(stored_cluster(batch.cluster, "the simulated cluster")) as (simulator, space):
        worker = _BatchWorker(simulator, space, is_cancelled)
        result = worker.result

        def is_late() -> bool:
            return batch.seconds is not None and time.monotonic() - started_s > batch.seconds

        for seed in range(batch.first_seed, batch.first_seed + batch.scenarios):
            worker.explore(seed)
            if is_late() or (result.errors and not batch.keep_going):
                break
        for finding in batch.polish:
            worker.polish(finding, batch.polish_runs)
            if is_late():
                break
    return result


class _BatchWorker:
    def __init__(self, simulator: Simulator, space: ScenarioSpace, is_cancelled: Callable[[], bool]) -> None:
        self._simulator, self._space, self._is_cancelled = simulator, space, is_cancelled
        self._runs: dict[tuple[str, int], SimulatedRun] = {}
        self.result = BatchResult(
            version=simulator.version,
            warnings=(*simulator.warnings, *space.left_out),
            not_modelled=simulator.not_modelled,
        )

    def explore(self, seed: int) -> None:
        """Simulate the fault scenario that a seed selects, and count the problems that it finds.

        For each problem, the steps that are not needed to reproduce it are removed first. Problems whose remaining
        steps differ only in timing are counted together.
        """
        space, scenario = self._space, self._space.draw(seed)
        self.result.scenarios += 1
        with self._until_error():
            run = self._simulate(scenario, seed)
            for kind in findings(space, scenario, run):
                finding = reduced(space, self._simulate, SimulatedFinding(kind, scenario, seed, run))
                shape = ScenarioShape.of(space, kind, finding.scenario)
                tally = next((tally for tally in self.result.tallies if tally.shape == shape), None)
                if tally is None:
                    self.result.tallies.append(tally := ShapeTally(shape, finding))
                tally.times += 1

    def polish(self, finding: SimulatedFinding, runs: int) -> None:
        """Minimise a finding. If the simulation fails, the finding is kept unchanged."""
        with self._until_error():
            finding = ScenarioSimplifier(self._space, self._simulate, finding, runs).polished()
        self.result.polished.append(finding)

    def _until_error(self) -> contextlib.suppress:
        """Clear the cache of runs, and return the context in which to process one seed or finding.

        The context suppresses SimulationError, which ``_simulate`` has already recorded.
        """
        self._runs.clear()
        return contextlib.suppress(SimulationError)

    def _simulate(self, scenario: RandomScenario, seed: int) -> SimulatedRun:
        if self._is_cancelled():
            raise KeyboardInterrupt
        key = (repr(scenario), seed)
        if key not in self._runs:
            drill = scenario_drill(self._space, scenario)
            try:
                self._runs[key] = self._simulator.run(drill, seed)
            except SimulationError as error:
                text = "" if scenario == self._space.draw(seed) else written_drill(drill, self._space.spec)
                self.result.errors.append(ScenarioError(seed, error.message, text))
                raise
        return self._runs[key]

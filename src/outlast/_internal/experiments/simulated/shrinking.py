"""Minimises, in two stages, a random sequence of faults (a *scenario*) that exposed a problem in a simulated run.

``reduced`` only removes steps, one at a time. It takes a few runs, so it is applied to every finding.
``ScenarioSimplifier`` also adjusts times and the workload by hill climbing, to make the finding reproducible with
more seeds. It takes up to about a hundred runs, so if several scenarios differ only in their timing, at most one is
polished. Both stages are deterministic.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final

from outlast._internal.experiments.simulated.findings import findings
from outlast._internal.experiments.simulated.scenarios import (
    PRIMARY,
    RATES_PER_S,
    RandomScenario,
    ScenarioSpace,
    ScenarioStep,
)
from outlast._internal.lab.interfaces.simulation import SimulatedRun
from outlast._internal.results.history.assessment import FindingKind

Simulate = Callable[[RandomScenario, int], SimulatedRun]

SEEDS_COMPARED: Final = 4
SEEDS_MEASURED: Final = 10
_SHORTER: Final = 0.8


@dataclass(frozen=True, slots=True)
class SimulatedFinding:
    """A problem that a simulated run exposed, with the fault scenario and the random seed that reproduce it.

    Attributes:
        shown: How many of the additional seeds (see ``tried``) also reproduced the problem.
        tried: The number of additional seeds with which the scenario was run.
    """

    kind: FindingKind
    scenario: RandomScenario
    seed: int
    run: SimulatedRun
    shown: int = 0
    tried: int = 0


def reduced(space: ScenarioSpace, simulate: Simulate, finding: SimulatedFinding) -> SimulatedFinding:
    """Remove the steps that are not needed to reproduce a finding with its own seed."""
    while True:
        steps = finding.scenario.steps
        # Try each fault on the primary alone first, because most findings need nothing else.
        alone = [(step,) for step in steps if space.role(step) == PRIMARY and len(steps) > 1]
        for fewer in (*alone, *_without_one(steps)):
            scenario = finding.scenario.with_steps(space.by_role(fewer))
            run = simulate(scenario, finding.seed)
            if finding.kind in findings(space, scenario, run):
                finding = replace(finding, scenario=scenario, run=run)
                break
        else:
            return finding


class ScenarioSimplifier:
    """Simplifies a failing fault scenario, and adjusts it so that it fails with more random seeds.

    A scenario that fails with many seeds depends less on exact timing, so it is more likely to fail on a real
    cluster too.

    Args:
        runs: The approximate maximum number of simulated runs.
    """

    def __init__(
        self, space: ScenarioSpace, simulate: Simulate, finding: SimulatedFinding, runs: int
    ) -> None:
        self._space, self._simulate = space, simulate
        self._measured = min(SEEDS_MEASURED, max(3, runs // 4))
        self._runs_left = runs - self._measured
        self._seeds = range(finding.seed, finding.seed + SEEDS_COMPARED)
        self._best = finding
        self._hits = 0

    def polished(self) -> SimulatedFinding:
        """Return the finding with the best scenario found.

        The result also counts how often that scenario fails with seeds that the search did not use.
        """
        self._try(self._best.scenario)
        while any(self._try_steps(fewer) for fewer in _without_one(self._best.scenario.steps)):
            pass
        self._try_steps([_rounded(step) for step in self._best.scenario.steps])
        self._strengthen()
        self._shorten()
        best, fresh = self._best, range(self._seeds.stop, self._seeds.stop + self._measured)
        shown = sum(self._shown(best.scenario, seed) is not None for seed in fresh)
        return replace(best, shown=shown, tried=len(fresh))

    def _strengthen(self) -> None:
        """Try small variations of the best scenario, until it fails with every seed or no variation fails with more."""
        while self._hits < len(self._seeds):
            if not any(self._try(near, gain=1) for near in self._neighbours(self._best.scenario)):
                return

    def _neighbours(self, scenario: RandomScenario) -> Iterator[RandomScenario]:
        steps, failover_s = scenario.steps, self._space.failover_s
        if not scenario.pinned:
            yield replace(scenario, pinned=True)
        for rate_per_s in sorted(set(RATES_PER_S) - {scenario.rate_per_s}):
            yield replace(scenario, rate_per_s=rate_per_s)
        yield scenario.with_steps([_with_length(step, math.ceil(0.4 * failover_s)) for step in steps])
        for share in (-0.05, 0.05, -0.2, 0.2):
            shift_s = round(share * failover_s)
            for place in range(1, len(steps)):
                if steps[place].at_s + shift_s > steps[place - 1].at_s:
                    later = [replace(step, at_s=step.at_s + shift_s) for step in steps[place:]]
                    yield scenario.with_steps([*steps[:place], *later])

    def _shorten(self) -> None:
        """Shorten each fault repeatedly, but keep a safety margin, because a real cluster's timing differs.

        A fault is shortened only if the scenario would still fail with the fault shortened by twice as much.
        """
        for place in range(len(self._best.scenario.steps)):
            while self._runs_left > 0:
                steps = self._best.scenario.steps
                cut_s = round((steps[place].lasts_s or 0) * (1 - _SHORTER))
                shorter, shortest = (
                    [*steps[:place], _with_length(steps[place], -times * cut_s), *steps[place + 1 :]]
                    for times in (1, 2)
                )
                if not cut_s or not self._shown(self._best.scenario.with_steps(shortest), self._best.seed):
                    break
                if not self._try_steps(shorter):
                    break

    def _try_steps(self, steps: Sequence[ScenarioStep]) -> bool:
        return self._try(self._best.scenario.with_steps(self._space.by_role(steps)))

    def _try(self, scenario: RandomScenario, gain: int = 0) -> bool:
        """Make a scenario the new best if it fails with enough seeds, and return whether it became the best.

        It must fail with at least one seed, and with at least ``gain`` more seeds than the current best does.
        """
        if self._runs_left <= 0 or not self._space.is_runnable(scenario.steps):
            return False
        needed = max(1, self._hits + gain)
        hits: list[SimulatedFinding] = []
        for done, seed in enumerate(self._seeds):
            if len(hits) + len(self._seeds) - done < needed:
                break
            if hit := self._shown(scenario, seed):
                hits.append(hit)
        if len(hits) < needed:
            return False
        self._best, self._hits = hits[0], len(hits)
        return True

    def _shown(self, scenario: RandomScenario, seed: int) -> SimulatedFinding | None:
        self._runs_left -= 1
        run, kind = self._simulate(scenario, seed), self._best.kind
        is_shown = kind in findings(self._space, scenario, run)
        return SimulatedFinding(kind, scenario, seed, run) if is_shown else None


def _without_one(steps: Sequence[ScenarioStep]) -> Iterator[tuple[ScenarioStep, ...]]:
    """Yield the steps with one of them removed, starting with the last."""
    for place in reversed(range(len(steps) if len(steps) > 1 else 0)):
        yield (*steps[:place], *steps[place + 1 :])


def _rounded(step: ScenarioStep) -> ScenarioStep:
    lasts_s = None if step.lasts_s is None else float(math.ceil(step.lasts_s))
    return replace(step, at_s=float(math.ceil(step.at_s)), lasts_s=lasts_s)


def _with_length(step: ScenarioStep, more_s: float) -> ScenarioStep:
    return step if step.lasts_s is None else replace(step, lasts_s=round(step.lasts_s + more_s, 1))

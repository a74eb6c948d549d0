"""An assessment's simulation of the recommended configuration, or of the user's own if there is none."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from outlast._internal.assess import result, suspects
from outlast._internal.assess.budget import TimeBudget
from outlast._internal.assess.cases import FailureCase
from outlast._internal.assess.judge import standard_cases, unaccepted_findings
from outlast._internal.assess.lab_place import LabPlace
from outlast._internal.assess.repeats import cannot_start
from outlast._internal.assess.state import AssessmentState
from outlast._internal.assess.stored_proposals import load_proposals, save_proposals
from outlast._internal.assess.trials import Settings
from outlast._internal.base.config import ClusterSpec
from outlast._internal.experiments.campaigns.executor import Executor
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.results.history.assessment import (
    UntestedItem,
)

_SEARCH_MAX_S: Final = 20.0
SIMULATED_SHARE: Final = 0.1
_NO_IDLE_TIME: Final = "the runs left no idle time for it; give a --budget"


class Simulation:
    """Searches for further drills that may break the cluster. ``add_suspects`` makes its results count."""

    def __init__(self, state: AssessmentState, budget: TimeBudget, report: Callable[[str], None]) -> None:
        self._state = state
        self._budget = budget
        self._report = report
        self._finished: tuple[Settings, suspects.Proposals] | None = None

    async def run(self, places: int) -> None:
        """Simulate in this many processes, unless a resumed assessment has done so already."""
        plan = self._state.plan
        assert isinstance(plan.place, LabPlace)
        cases = self._choose_cases()
        if load_proposals(plan.place.store) or self._find_obstacle(cases):
            return
        self._report(f"simulating for {self._seconds:.0f} s")
        standard = [case.experiment.failure for case in cases]
        share = _Share(plan.place.simulator, places)
        proposals = await suspects.propose(_model(cases), standard, share, self._seconds, plan.request.seed)
        self._finished = (cases[0].first.settings, proposals)
        if effort := proposals.effort:
            self._report(f"simulated {effort.scenarios:,} scenarios; suspects: {len(proposals.suspects)}")

    def add_suspects(self) -> None:
        """Add the results to the assessment, unless the recommended change has become another since."""
        state = self._state
        store = state.plan.place.store
        cases = self._choose_cases()
        if stored := load_proposals(store):
            state.proposals = stored
        elif self._finished and self._finished[0] == cases[0].first.settings:
            state.proposals = self._finished[1]
            if state.proposals.effort:
                state.proposals.with_fix = bool(cases[0].first.settings)
                save_proposals(store, state.proposals)
        else:
            state.proposals.not_tested = [
                UntestedItem(suspects.WHAT, self._find_obstacle(cases) or _NO_IDLE_TIME)
            ]
        known = {finding.kind for finding in unaccepted_findings(cases)}
        for failure, suspicion in state.proposals.suspects:
            if suspicion.kind not in known:
                state.add_suspect(failure, suspicion, cases[0].first)

    @property
    def _seconds(self) -> float:
        budget = self._budget
        return min(budget.limit_s * SIMULATED_SHARE, _SEARCH_MAX_S, budget.left_s / suspects.OVERRUN)

    def _find_obstacle(self, cases: Sequence[FailureCase]) -> str | None:
        if cannot_start(cases):
            return "the cluster does not start"
        return suspects.obstacle(_model(cases), self._seconds)

    def _choose_cases(self) -> list[FailureCase]:
        state = self._state
        proposal = state.search.propose()
        if proposal.retested and result.recommend_change(state.cases, proposal):
            return proposal.retested
        return standard_cases(state.cases)


def _model(cases: Sequence[FailureCase]) -> ClusterSpec:
    spec = cases[0].experiment.spec
    return system(spec.system).simulated_spec(spec)


@dataclass(frozen=True, slots=True)
class _Share:
    """An executor wrapper that reports a fixed concurrency limit, ``places``, instead of the executor's own."""

    executor: Executor
    places: int

    async def run(self, words: Sequence[str]) -> RunEnd:
        return await self.executor.run(words)

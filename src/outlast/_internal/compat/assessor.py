"""``Assessor`` and ``with_programs``, which plan and run an assessment from a ready-made request."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from outlast._internal.assess.outline import outline_of
from outlast._internal.assess.plan import plan_of, spec_to_run
from outlast._internal.assess.planning.start import forecast_start
from outlast._internal.assess.program_labs import labs_for
from outlast._internal.assess.request import AssessmentRequest
from outlast._internal.assess.runner import PlanRunner
from outlast._internal.assess.status import TrialStatus
from outlast._internal.base.clock import now_ns
from outlast._internal.experiments.campaigns.executor import Executor
from outlast._internal.lab.clusters.lifecycle import check_spec
from outlast._internal.results.history.assessment import (
    Assessment,
)
from outlast._internal.results.history.assessment_plan import AssessmentPlan


async def with_programs(request: AssessmentRequest, progress: Callable[[str], None]) -> AssessmentRequest:
    """Provide the cluster's programs, and return the request with a start time that excludes any download."""
    before_ns = now_ns()
    check_spec(spec := spec_to_run(request.spec))
    start = await forecast_start(spec, progress, starts_fully=False)
    return replace(request, start=start, started_ns=request.started_ns + now_ns() - before_ns)


class Assessor:
    """Runs one assessment. The constructor only plans, and raises ConfigError or UnavailableError."""

    def __init__(self, request: AssessmentRequest, progress: Callable[[str], None]) -> None:
        self._labs = labs_for(request.program)
        if request.place is None:
            check_spec(spec_to_run(request.spec))
        self._plan = plan_of(replace(request, place=request.place or self._labs))
        self._progress = progress
        self._runner = PlanRunner(self._plan, progress)

    async def run(self, store: Path, labs: Executor | None, simulations: Executor | None) -> Assessment:
        self._labs.store = store
        if labs:
            self._labs.executor = labs
        if simulations:
            self._labs.simulator = simulations
        else:
            request = replace(self._plan.request, simulate=False)
            self._runner = PlanRunner(replace(self._plan, request=request), self._progress)
        return await self._runner.run()

    def plan(self) -> AssessmentPlan:
        return outline_of(self._plan)

    def headline(self) -> str:
        return self._runner.headline()

    def statuses(self, labs: Executor | None) -> list[TrialStatus]:
        return self._runner.statuses()

"""The runs of ``bench detection``. An assessment here knows only the files, and nothing of their mistake."""

from __future__ import annotations

import asyncio
import json
import subprocess
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

from benchmarks.assess import OWN_PROGRAM
from benchmarks.detection_cases import CorpusObjectives
from outlast._internal.assess.plan import RunnablePlan
from outlast._internal.assess.planning.arguments import AssessArguments
from outlast._internal.assess.planning.listener import AssessmentListener
from outlast._internal.assess.planning.planner import Planner
from outlast._internal.assess.report.duties import duty_names, is_failing
from outlast._internal.assess.runner import PlanRunner
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.results.history.assessment import Assessment
from outlast._internal.results.history.review import FileReviews

SEED: Final = 1
DRILL_TIMEOUT_S: Final = 1800


@dataclass(slots=True)
class DetectionRun:
    """What an assessment or a drill has shown.

    Attributes:
        verdict: The verdict of the labs alone.
        reason: Why the labs neither passed nor failed.
        findings: The failures and duties that failed, each with the hosts that it names.
        errors: The rules of the review's errors, each with the hosts that it names.
        stores: The directories of the reports.
    """

    verdict: str = "pass"
    reason: str = ""
    findings: dict[str, list[str]] = field(default_factory=dict)
    errors: dict[str, list[str]] = field(default_factory=dict)
    stores: list[str] = field(default_factory=list)
    took_s: float = 0.0


class FirstFindingSearch(AssessmentListener):
    """Assesses a directory of hosts until a lab fails."""

    def __init__(self, files: Path, objectives: CorpusObjectives, progress: Callable[[str], None]) -> None:
        self._files, self._progress = files, progress
        self._hosts = {path.name for path in files.iterdir() if path.is_dir()}
        self._arguments = AssessArguments(
            sources=(str(files),), seed=SEED, rto=objectives.rto_s, accept=objectives.accept, no_simulate=True
        )
        self._result = DetectionRun()
        self._running: asyncio.Task[Assessment] | None = None

    async def run(self, *, in_stages: bool) -> DetectionRun:
        """Assess. With ``in_stages``, the failures that find the most end before any other starts."""
        try:
            stages: dict[int, list[str]] = {}
            for failure in await self._decisive_failures():
                stages.setdefault(_stage(failure) if in_stages else 0, []).append(failure.drill.name)
            for _, names in sorted(stages.items()):
                if self._result.verdict != "fail":
                    await self._assess(only=tuple(names))
        except (ConfigError, UnavailableError) as error:
            self._result.verdict, self._result.reason = "refused", error.message
        return self._result

    def show_review(self, review: FileReviews | None) -> None:
        for item in review.items if review else ():
            if item.severity == "error":
                named = {*self._result.errors.get(item.rule, ()), *item.hosts, self._host_of(item.file)}
                self._result.errors[item.rule] = sorted(named & self._hosts)

    def show_verdict(self, assessment: Assessment) -> None:
        if self._running and assessment.verdict == "fail":
            self._running.cancel()

    def _host_of(self, file: str) -> str:
        return file.removeprefix(f"{self._files}/").partition("/")[0]

    async def _decisive_failures(self) -> list[FailureMode]:
        """Return the list without the failures that are accepted whatever they show."""
        async with Planner(replace(self._arguments, dry_run=True), self).planned() as plan:
            failures = [experiment.failure for experiment in plan.experiments]
        accepted = set(self._arguments.accept)
        return [failure for failure in failures if accepted.isdisjoint((failure.drill.name, failure.repeats))]

    async def _assess(self, only: tuple[str, ...]) -> None:
        accept = tuple(value for value in self._arguments.accept if value.partition(":")[0] in only)
        async with Planner(replace(self._arguments, only=only, accept=accept), self).planned() as plan:
            plan.place.tries_fixes = plan.place.explores = False
            # Without the review's errors, only a lab can fail the assessment.
            remarks = tuple(item for item in plan.review if item.severity != "error")
            runner = PlanRunner(replace(plan, review=remarks), self._progress)
            self._running = asyncio.create_task(runner.run())
            assessment = await self._running
        if (task := asyncio.current_task()) and task.cancelling():
            raise asyncio.CancelledError  # after Ctrl-C, the runner returns a partial result
        self._record(assessment, plan)

    def _record(self, assessment: Assessment, plan: RunnablePlan) -> None:
        result, verdict = self._result, assessment.selected_verdict or assessment.verdict
        result.stores.append(assessment.store)
        if verdict != "pass":
            result.verdict = verdict
            result.reason = "" if verdict == "fail" else "; ".join(assessment.reasons)
        targets = {experiment.drill.name: experiment.failure.host for experiment in plan.experiments}
        for failure in assessment.tested:
            for kind in failure.fails_with:
                result.findings[f"{kind} in {failure.name}"] = sorted({targets[failure.name]} & self._hosts)
        for item in assessment.review:
            if item.severity == "error":  # the plan had none, so this was seen on a lab's servers
                result.findings[f"{item.rule} on the servers"] = sorted(set(item.hosts) & self._hosts)
            elif item.outcome == "confirmed":
                result.findings.setdefault(f"{item.rule} confirmed", []).extend(item.hosts)
        for cell in filter(is_failing, assessment.coverage):
            result.findings[duty_names([cell])] = sorted({cell.host, *cell.label.split()} & self._hosts)


def _stage(failure: FailureMode) -> int:
    """Put the takeovers first, and then the other failures that test one host."""
    step = failure.drill.tour
    if step and step.kind == "takeover":
        return 0
    return 1 if step or failure.host else 2


def run_harm_drill(drill: Path, files: Path) -> DetectionRun:
    command = [*OWN_PROGRAM, "-q", "drill", str(drill), "--system", str(files), f"--seed={SEED}", "--json"]
    try:
        ended = subprocess.run(command, stdout=subprocess.PIPE, check=False, timeout=DRILL_TIMEOUT_S)
        report = json.loads(ended.stdout)
    except (subprocess.TimeoutExpired, json.JSONDecodeError):
        return DetectionRun("unknown", "the drill did not end with a report")
    if "error" in report:
        return DetectionRun("refused", report["error"]["message"])
    return DetectionRun(report["verdict"], stores=[report["store"]])

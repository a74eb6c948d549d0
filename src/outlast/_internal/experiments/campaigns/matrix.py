"""Runs a matrix: a series of runs (a campaign) with one cell for each combination of drill, system and profile.

Each cell's downtime is compared with the downtime that the cluster manager's settings allow (the outage model). The
runs are executed one at a time in this process, cell after cell. Each run of a cell has its own seed and keeps its
directory of results (its store). A run gets a fresh lab unless its cell names an existing one. An unusable cell is
skipped, and the reason is recorded. The file matrix.json is written after every run, so the results so far survive
an interruption. An unfinished cell or matrix is at best unknown.

    matrix.json  {"format": "outlast-matrix", "version": 1, "document": {
      "matrix": name, "verdict", "complete": whether all cells have finished,
      "systems": […], "profiles": […], "names": [the drills' names], "runs": requested runs per cell,
      "seed", "replay", "store", "started", "duration_s",
      "cells": [{"system", "profile", "drill", "title", "sync", "verdict",
                 "reason": the last error or reason to skip, or null, "runs": finished runs,
                 "outage_s": SPREAD, "rejoin_s": SPREAD, "acked": sum, "acked_lost": sum,
                 "two_writers_s": the worst, "model": {"outage_s", "reason"},
                 "within_model": true, false or null,
                 "replay": the command that repeats its first run, "stores": [one directory per run]}],
      "drills": [each run as ``drill --json`` prints it]}}

SPREAD is {"median", "interval": [low, high] or null below six runs, "min", "max", "values": […]} in seconds,
or null if there are no values. A run that ends with a cluster error counts as a failure, or as invalid if
overload of this machine may have caused the error. A run that ends with a lab error counts as unknown, and one
that meets an unexpected obstacle, such as an expired token, as invalid. In each case, "reason" holds the error message.
"""

from __future__ import annotations

import asyncio
import statistics
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_between, timestamp
from outlast._internal.base.config import ClusterSpec, DrillSpec, check_targets
from outlast._internal.base.config.loader import load_drill_to_run
from outlast._internal.base.errors import ClusterError, ConfigError, HostError, OutlastError, UnavailableError
from outlast._internal.base.extras import MissingExtraError
from outlast._internal.base.interruption import accept_interruption
from outlast._internal.base.secrets import redacted_command
from outlast._internal.drill.run.aborted_runs import error_finding
from outlast._internal.drill.run.drill import run_drill
from outlast._internal.drill.run.prepare import check_fast_forward, plan_drill, prepare_drill
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.experiments.campaigns.campaign import Campaign, Until
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.experiments.single_drill import plan_requested, requested_cluster
from outlast._internal.lab.clusters import lookup
from outlast._internal.results.checkers.base import Verdict, worst
from outlast._internal.results.history.campaigns import CampaignPlan, CampaignRows, CampaignRun
from outlast._internal.results.history.matrices import save_matrix
from outlast._internal.results.report.matrix_report import CellFigures, CellReport, FigureRange, MatrixReport
from outlast._internal.results.report.run_report import RunReport
from outlast._internal.results.report.suite_report import SKIPPED

LAB: Final = "lab:"
"""The prefix that marks an entry in a matrix's list of systems as the name of an existing lab.

The lab may be a running lab or an attached cluster. It is used with the settings that it has.
"""


@dataclass(frozen=True, slots=True)
class MatrixPlan:
    """The combinations that a matrix compares.

    Attributes:
        systems: Preset names, cluster files, or lab names with the prefix ``LAB``.
        drills: Drill names or files.
        runs: The number of runs per cell.
    """

    systems: Sequence[str]
    profiles: Sequence[str]
    drills: Sequence[str]
    runs: int


@dataclass(frozen=True, slots=True)
class _Cell:
    """One combination of drill, system and profile.

    Attributes:
        request: The request with which ``outlast drill`` would run this combination. Each run uses a copy with its
            own seed.
    """

    source: str
    name: str
    drill: DrillSpec
    spec: ClusterSpec
    request: RunRequest
    runs: list[RunReport] = field(default_factory=list)
    errors: list[OutlastError] = field(default_factory=list)

    def report(self, *, is_finished: bool) -> CellReport:
        verdicts = [run.verdict for run in self.runs]
        if not is_finished:
            verdicts.append(Verdict.UNKNOWN)
        reason = None
        for error in self.errors:
            reason = error.reason if isinstance(error, MissingExtraError) else error.message
            if isinstance(error, ClusterError):
                verdicts.append(error_finding(error).verdict)
            elif not isinstance(error, UnavailableError):  # a HostError: Outlast failed, not the cluster
                verdicts.append(Verdict.UNKNOWN)
            elif not error.is_skippable:
                verdicts.append(Verdict.INVALID)
        return CellReport(
            *(self.source, self.spec.profile, self.drill.name, self.drill.title, self.spec.sync),
            *(worst(verdicts).value if verdicts else SKIPPED, reason, summarise(self.runs)),
        )


class _Matrix(CampaignRows):
    """Executes the runs of a matrix and collects their results. It saves the matrix after each run."""

    places = 1

    def __init__(
        self,
        plan: MatrixPlan,
        cells: Sequence[_Cell],
        request: RunRequest,
        shown: Callable[[CellReport], None],
    ) -> None:
        self._cells = {f"{number}/{len(cells)}": cell for number, cell in enumerate(cells, start=1)}
        self._began, self._shown, self._folder = now_ns(), shown, request.new_folder("matrix")
        self._finished: set[str] = set()
        names = tuple(dict.fromkeys(cell.drill.name for cell in cells))
        self.report = MatrixReport(
            matrix=self._folder.name,
            verdict=Verdict.INVALID.value,
            complete=False,
            systems=tuple(plan.systems),
            profiles=tuple(dict.fromkeys(cell.spec.profile for cell in cells)),
            names=names,
            runs=plan.runs,
            seed=request.seed,
            replay=request.replay,
            store=str(self._folder),
            started=timestamp(),
            duration_s=0.0,
            cells=(),
            drills=[],
        )
        keys = tuple((key,) for key in self._cells)
        super().__init__(
            CampaignPlan(" ".join(names), keys, (), request.seed, request.replay, self.report.started, "")
        )

    async def run_cell(self, settings: str, seed: int) -> RunEnd:
        """Run a cell once on a fresh lab, or on the existing lab that the cell names."""
        cell = self._cells[settings]
        place = f"{settings} {cell.drill.name} on {cell.source}, {cell.spec.profile}"
        cell.request.say(f"{place}, run {seed - self.plan.seed + 1} of {self.report.runs}")
        request = replace(
            cell.request,
            seed=seed,
            replay=f"{cell.request.replay} --seed {seed}",
            say=lambda text: cell.request.say(f"{place}: {text}"),
        )
        try:
            planned, spec = plan_requested(cell.drill, request)
            async with request.cluster(spec, f"matrix-{cell.drill.name}"[:37]) as cluster:
                result = await run_drill(cluster, prepare_drill(planned, cluster), request)
                cell.runs.append(result.report())  # now, because the lab's removal may fail or be interrupted
        except (UnavailableError, ClusterError, HostError) as error:
            cell.errors.append(error)
            is_skippable = isinstance(error, UnavailableError) and error.is_skippable
            return RunEnd(error.exit_code, {"error": {"message": error.message, "skippable": is_skippable}})
        return RunEnd(0, cell.runs[-1].to_document())

    def add(self, run: CampaignRun) -> None:
        """Save the result of a run, and show its cell if that has finished."""
        super().add(run)
        if run.verdict == SKIPPED or run.number + 1 == self.report.runs:
            self._finished.add(run.settings)
        self._save()
        if run.settings in self._finished:
            self._shown(self.report.cells[-1])

    def close(self) -> None:
        """Save what an interrupted run has shown."""
        if not self.report.complete:
            self._save()

    def _save(self) -> None:
        cells: list[CellReport] = []
        runs: list[RunReport] = []
        for key, cell in self._cells.items():
            if cell.runs or cell.errors:
                cells.append(cell.report(is_finished=key in self._finished))
                runs += cell.runs
        verdicts = [Verdict(result.verdict) for result in cells if result.verdict != SKIPPED]
        is_complete = len(self._finished) == len(self._cells)
        if not is_complete:
            verdicts.append(Verdict.UNKNOWN)
        self.report = replace(
            self.report,
            verdict=(worst(verdicts) if verdicts else Verdict.INVALID).value,
            complete=is_complete,
            duration_s=round(seconds_between(self._began, now_ns()), 3),
            cells=tuple(cells),
            drills=[run.to_document() for run in runs],
        )
        save_matrix(self._folder, self.report.to_document())


async def run_matrix(
    plan: MatrixPlan, request: RunRequest, shown: Callable[[CellReport], None] = lambda _cell: None
) -> MatrixReport:
    """Run all cells and return the report. If the task is cancelled, return the results so far, if there are any.

    Args:
        shown: Receives each cell as soon as it has finished.

    Raises:
        ConfigError: The plan or one of its files is invalid. This is raised before anything is started.
    """
    cells = [
        _cell(request, source, profile, name)
        for name in plan.drills
        for source in plan.systems
        for profile in (plan.profiles[:1] if source.startswith(LAB) else plan.profiles)
    ]
    # If a drill targets something that none of the systems has, raise ConfigError instead of skipping all of that
    # drill's cells.
    for name in plan.drills:
        _check_some([cell for cell in cells if cell.name == name], check_targets)
    _check_some(cells, check_fast_forward)
    matrix = _Matrix(plan, cells, request, shown)
    try:
        await Campaign(
            matrix, matrix, Until(plan.runs), lambda _text: None, round_runs=plan.runs, tries=1
        ).run()
    except asyncio.CancelledError:
        if not matrix.report.cells:
            raise
        accept_interruption()
    return matrix.report


def figure_range(values: Sequence[float]) -> FigureRange | None:
    """Summarise durations in seconds by their median, minimum and maximum. Return None if there are none."""
    if not values:
        return None
    median = round(statistics.median(values), 3)
    return FigureRange(median, round(min(values), 3), round(max(values), 3), tuple(values))


def summarise(runs: Sequence[RunReport]) -> CellFigures:
    """Return a cell's summary figures, such as downtime and lost writes, computed from its runs."""
    if not runs:
        return CellFigures()
    outages = [run.downtime_s for run in runs if run.downtime_s is not None]
    lost = [run.acked_lost for run in runs if run.acked_lost is not None]
    writers = [run.two_writers_s for run in runs if run.two_writers_s is not None]
    model = runs[0].model
    is_judged = bool(outages) and not any(run.fast_forward for run in runs)
    return CellFigures(
        runs=len(runs),
        outage_s=figure_range(outages),
        rejoin_s=figure_range([run.rejoin_s for run in runs if run.rejoin_s is not None]),
        acked=sum(run.acked for run in runs),
        acked_lost=int(sum(lost)) if lost else None,
        two_writers_s=max(writers) if writers else None,
        model=model,
        within_model=max(outages) <= model.outage_s if is_judged and model.outage_s is not None else None,
        replay=runs[0].replay,
        stores=tuple(run.store for run in runs),
    )


def _cell(request: RunRequest, source: str, profile: str, name: str) -> _Cell:
    drill = load_drill_to_run(name, request.drill_overrides)
    plan_drill(drill, None)
    if source.startswith(LAB):
        lab = source.removeprefix(LAB)
        lookup.open_lab(lab, "load")  # refuses a cluster on which no load is allowed
        where, sets = ["--lab", lab], request.drill_overrides
        own = replace(request, lab=lab, system=None, overrides=sets)
    else:
        where, sets = ["--system", source, "--profile", profile], tuple(request.overrides)
        own = replace(request, lab=None, system=source, overrides=(*sets, f"profile={profile}"))
    replay = ["outlast", "drill", name, *where, *(word for text in sets for word in ("--set", text))]
    return _Cell(
        source, name, drill, requested_cluster(drill, own), replace(own, replay=redacted_command(replay))
    )


def _check_some(cells: Sequence[_Cell], check: Callable[[DrillSpec, ClusterSpec], None]) -> None:
    """Raise the first cell's ConfigError if ``check`` rejects every cell."""
    errors = []
    for cell in cells:
        try:
            check(cell.drill, cell.spec)
        except ConfigError as error:
            errors.append(error)
    if errors and len(errors) == len(cells):
        raise errors[0]

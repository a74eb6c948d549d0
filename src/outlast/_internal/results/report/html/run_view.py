"""The timeline of a run with its logs beneath, as the run's own page and an assessment's page both show it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from outlast._internal.base.documents import JSON
from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.availability.outage import Gap
from outlast._internal.results.checkers.durability.split_brain import two_writers
from outlast._internal.results.history.history import History
from outlast._internal.results.history.store import RunDocument
from outlast._internal.results.report.figures import as_number
from outlast._internal.results.report.html.chart import Chart, part_frame, run_chart
from outlast._internal.results.report.html.figures import outage_splits
from outlast._internal.results.report.html.lanes import ChartData, run_end_s
from outlast._internal.results.report.html.losses import loss_groups
from outlast._internal.results.report.html.merged_log import PROGRAM, LogMerger
from outlast._internal.results.report.html.narrative import CONSENSUS_ROLES, DATABASE_ROLES, gaps, story
from outlast._internal.results.report.html.series import op_times
from outlast._internal.results.report.run_report import RunReport, run_report


@dataclass(frozen=True, slots=True)
class ZoomSpot:
    """A period that the timeline has a button for."""

    name: str
    start_s: float
    end_s: float


class RunView:
    """What is drawn of one stored run."""

    def __init__(self, history: History, document: RunDocument, folder: Path) -> None:
        self.run = run = run_report(history, document, Path(folder.name))
        self.document = document
        outages = _list_outages(history, run)
        times = op_times(history)
        self.data = data = ChartData(
            history,
            times,
            loss_groups(history),
            run_end_s(history, times),
            tuple(writer for workload in history.ops.f_names for writer in two_writers(history, workload)),
            DATABASE_ROLES if run.postgresql.label else CONSENSUS_ROLES,
            outages.get(PROGRAM),
        )
        self.events = story(history, data.losses, data.writers, data.end_s, run.load_end, data.roles, outages)
        self.splits = outage_splits(history, outages, run)
        self.longest_split = max(self.splits, key=lambda split: split.seconds, default=None)
        self.logs = LogMerger(history, document, run, folder)

    def chart(self, ident: str, *, is_detailed: bool = True) -> Chart:
        return run_chart(self.data, ident, is_detailed=is_detailed)

    @property
    def loss_period_s(self) -> tuple[float, float] | None:
        """When the first and the last of the lost writes were acknowledged."""
        losses = self.data.losses
        if not losses:
            return None
        return min(loss.first_s for loss in losses), max(loss.last_s for loss in losses)

    @property
    def spots(self) -> list[ZoomSpot]:
        periods = {}
        if split := self.longest_split:
            periods["outage"] = part_frame(self.data, split.start_s, split.end_s)
        if period_s := self.loss_period_s:
            periods["lost writes"] = part_frame(self.data, *period_s)
        return [ZoomSpot(name, frame.start_s, frame.end_s) for name, frame in periods.items()]


def _list_outages(history: History, run: RunReport) -> Mapping[str, Gap]:
    """Return each workload's longest outage. A program has one, and only its check knows which pauses count."""
    if not history.faults:
        return {}
    if not history.programs:
        return gaps(history)
    check = run.check("outage")
    details: Mapping[str, JSON] = check.evidence[0].details if check and check.evidence else {}
    from_s, until_s = as_number(details.get("from_s")), as_number(details.get("until_s"))
    if from_s is None or until_s is None:
        return {}
    gap = Gap(
        history.start_ns + round(from_s * NS_PER_S),
        history.start_ns + round(until_s * NS_PER_S),
        ended=bool(details.get("ended")),
        detect_s=as_number(details.get("detect_s")),
        promote_s=as_number(details.get("promote_s")),
        route_s=as_number(details.get("route_s")),
    )
    return {PROGRAM: gap}

"""Builds the tiles with a run's main measurements, and the breakdown of its outage into phases, for the HTML page."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.wording import percent_beside, rounded_seconds
from outlast._internal.results.checkers.availability.outage import Gap
from outlast._internal.results.checkers.durability.writes import seconds_in
from outlast._internal.results.history.history import History
from outlast._internal.results.report.figures import AVAILABILITY_OF, UNTIL_PROMOTED
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.results.report.program import unobserved_failures
from outlast._internal.results.report.run_report import RunReport
from outlast._internal.results.report.summary import (
    OUTAGE_PHASES,
    Statement,
    summarize,
    was_detected_before_outage,
)

FIGURE_CHECKS: Final = {"outage_s": "outage", "acked_lost": "lost_writes", "two_writers_s": "split_brain"}
"""Maps each of the three main measurements to the name of the check that judges it."""


@dataclass(frozen=True, slots=True)
class Figure:
    """A tile on the page that shows one measurement.

    Attributes:
        name: An identifier, usually the measurement's key in the run's JSON.
        value: The raw value, or None if it was not measured.
        text: The value, formatted for display.
        about: An explanation of the value.
        limit: The limit as text, such as ``at most 30 s``, or "".
        share: The fraction of the limit that the value uses, from 0 to 1, or None.
        verdict: The verdict of the check that judges the value, or "".
        leading: Whether the tile belongs at the top of the page.
    """

    name: str
    title: str
    value: JSON
    text: str
    unit: str
    about: str
    limit: str = ""
    share: float | None = None
    verdict: str = ""
    leading: bool = False


def figures(run: RunReport) -> list[Figure]:
    """Return a run's tiles. The top-of-page tiles come first, with measured values before unmeasured ones."""
    summary = summarize(run)
    leading = [
        _stated("acked_lost", run.acked_lost, summary.data_loss, run.check("lost_writes")),
        _stated("outage_s", run.downtime_s, summary.downtime, run.check("outage")),
        _stated("two_writers_s", run.two_writers_s, summary.split_brain, run.check("split_brain")),
        *_anomalies(run.checks),
    ]
    connections = _stated("connect_outage_s", run.connect_outage_s, summary.new_connections, None)
    return [
        *sorted(leading, key=lambda figure: figure.value is None),
        replace(connections, leading=False),
        *_secondary(run),
    ]


def _stated(name: str, value: float | None, statement: Statement, check: CheckResult | None) -> Figure:
    limit = None if check is None else check.limit
    share = (
        min(1.0, value / limit) if value is not None and isinstance(limit, int | float) and limit else None
    )
    verdict = statement.verdict.value if statement.verdict else ""
    return Figure(
        name,
        statement.label,
        value,
        statement.value,
        "",
        statement.detail,
        statement.limit,
        share,
        verdict,
        True,
    )


def _anomalies(checks: Sequence[CheckResult]) -> Iterator[Figure]:
    """Yield a tile for each check that found anomalies, except ``restorable`` and those in ``FIGURE_CHECKS``."""
    for check in checks:
        if check.name in (*FIGURE_CHECKS.values(), "restorable") or not check.anomalies:
            continue
        counts = ", ".join(f"{count:,} {anomaly}" for anomaly, count in check.anomalies.items())
        total = sum(check.anomalies.values())
        about = f"{counts}; {check.allowed}" if check.allowed else counts
        name, title = f"anomalies-{check.name}", f"Anomalies ({check.name})"
        yield Figure(name, title, total, f"{total:,}", "", about, verdict=_verdict(check), leading=True)


def _secondary(run: RunReport) -> Iterator[Figure]:
    ops = run.ops
    counted = f"{ops.ok:,} operations succeeded, {ops.fail:,} failed, and {ops.info:,} had an unknown outcome"
    counted = unobserved_failures(run.program) or counted
    if run.availability is None:
        yield Figure("acked", "Successful operations", run.acked, f"{run.acked:,}", "", counted)
    else:
        check = run.check("availability")
        limit = check.limit if check and isinstance(check.limit, float) else 0.0
        text = percent_beside(run.availability, limit)
        counted = f"{AVAILABILITY_OF}. In the whole run, {counted}"
        yield Figure(
            "availability", "Availability", run.availability, text, "", counted, verdict=_verdict(check)
        )
    if (equal := run.replicas_equal) is not None:
        check = run.check("replicas_equal")
        text, about = "yes" if equal else "no", check.summary if check else ""
        yield Figure(
            "replicas_equal", "Same data on all nodes", equal, text, "", about, verdict=_verdict(check)
        )
    if run.rejoin_s is not None:
        about = "from healing the last fault until the cluster was healthy"
        text, verdict = rounded_seconds(run.rejoin_s), _verdict(run.check("rejoin"))
        yield Figure("rejoin_s", "Time to rejoin", run.rejoin_s, text, "", about, verdict=verdict)
    if run.lateness is not None and isinstance(pressure := run.lateness["wanted"], int | float):
        about = (
            "this machine was overloaded, so timings may be high"
            if run.lateness.get("too_busy")
            else "share of the time that processes on this machine waited for a CPU"
        )
        yield Figure("wanted", "CPU pressure", pressure, f"{pressure:.0%}", "", about)


@dataclass(frozen=True, slots=True)
class OutagePart:
    """One phase of an outage. ``width`` is in percent of the scale of its ``OutageSplit``."""

    name: str
    seconds: float
    width: float
    about: str
    title: str = ""

    @property
    def label(self) -> str:
        """The phase's display name."""
        return self.title or OUTAGE_PHASES[f"{self.name}_s"]


@dataclass(frozen=True, slots=True)
class OutageSplit:
    """An outage divided into phases.

    The bars of the measured, predicted and allowed downtime share one scale. Their widths and positions are
    in percent.
    """

    workload: str
    start_s: float
    end_s: float
    seconds: float
    ended: bool
    segments: tuple[OutagePart, ...]
    width: float
    model_s: float | None
    model_width: float
    model_reason: str
    limit_s: float | None
    limit_place: float


_PARTS: Final = {
    "detect": "until the failure was detected",
    "promote": "until another node had taken over",
    "route": "until a client committed a write on that node",
}


def _parts(gap: Gap, widest_s: float) -> tuple[OutagePart, ...]:
    def part(name: str, seconds: float, about: str = "", title: str = "") -> OutagePart:
        return OutagePart(name, seconds, seconds / widest_s * 100, about or _PARTS[name], title)

    if gap.detect_s is None:
        return ()
    if gap.promote_s is None:
        parts = [part("detect", gap.detect_s, _PARTS["promote"], UNTIL_PROMOTED)]
    else:
        parts = [part("detect", gap.detect_s), part("promote", gap.promote_s)]
    rest_s = gap.seconds - sum(part.seconds for part in parts)
    if gap.route_s is None:
        return (*parts, part("route", rest_s, title="reconnection and idle time"))
    return (*parts, part("route", gap.route_s))


def outage_splits(history: History, gaps: Mapping[str, Gap], run: RunReport) -> list[OutageSplit]:
    """Return each workload's outage, together with the downtime predicted from the cluster manager's timeouts."""
    model_s = None if run.fast_forward else run.model.outage_s
    check = run.check("outage")
    limit = None if check is None else check.limit
    limit_s = float(limit) if isinstance(limit, int | float) and not isinstance(limit, bool) else None
    splits = []
    for workload, gap in gaps.items():
        widest = max(gap.seconds, model_s or 0, limit_s or 0, 1e-9) * 1.001
        misleads = was_detected_before_outage(run, seconds_in(history, gap.start_ns), gap.detect_s)
        splits.append(
            OutageSplit(
                workload,
                seconds_in(history, gap.start_ns),
                seconds_in(history, gap.end_ns),
                gap.seconds,
                gap.ended,
                () if misleads else _parts(gap, widest),
                gap.seconds / widest * 100,
                model_s,
                (model_s or 0) / widest * 100,
                run.model.reason or "",
                limit_s,
                (limit_s or 0) / widest * 100,
            )
        )
    return splits


def _verdict(check: CheckResult | None) -> str:
    return "" if check is None or not check.judged else check.verdict.value

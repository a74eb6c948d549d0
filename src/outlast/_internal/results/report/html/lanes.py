"""Builds the lanes (horizontal tracks) of a run's chart.

They show each node's role, faults and lost writes, and which node was the leader.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Final

import numpy as np

from outlast._internal.base.wording import plural, rounded_seconds
from outlast._internal.results.checkers.availability.command import ENDED
from outlast._internal.results.checkers.availability.moments import held_until_ns
from outlast._internal.results.checkers.availability.outage import Gap
from outlast._internal.results.checkers.durability.split_brain import TwoWriters
from outlast._internal.results.checkers.durability.writes import seconds_in
from outlast._internal.results.history.history import FaultRecord, History
from outlast._internal.results.history.op import Outcome
from outlast._internal.results.report.fault_report import ending_note
from outlast._internal.results.report.html.axes import TimeFrame
from outlast._internal.results.report.html.losses import LossGroup
from outlast._internal.results.report.html.narrative import DATABASE_ROLES, RoleNames, fault_words
from outlast._internal.results.report.html.series import OpTimes
from outlast._internal.results.report.nodes import lock_stretches, node_names, store_leaders, stretches

BANDS_MAX: Final = 200
IDLE_SHARE_MIN: Final = 0.005
_EXITS_MAX: Final = 20


@dataclass(frozen=True, slots=True)
class Bar:
    """A labelled period in a lane.

    Attributes:
        left: The start of the period, in percent of the chart's width.
        width: The length of the period, in percent of the chart's width.
        row: The bar's row within the lane. Row 0 is the main row.
    """

    left: float
    width: float
    kind: str
    text: str
    title: str
    row: int = 0


@dataclass(frozen=True, slots=True)
class Lane:
    """A named lane of bars. ``rows`` is the number of rows that they occupy."""

    name: str
    bars: tuple[Bar, ...]
    rows: int = 1
    kind: str = "node"


@dataclass(frozen=True, slots=True)
class ChartData:
    """The data from which all charts of a run are drawn.

    Attributes:
        end_s: The time of the last recorded event.
        writers: The split-brain periods of all workloads, in which a replaced primary still acknowledged
            writes.
        program_outage: The outage that decided the verdict on the user's program, or None.
    """

    history: History
    times: OpTimes
    losses: tuple[LossGroup, ...]
    end_s: float
    writers: tuple[TwoWriters, ...] = ()
    roles: RoleNames = DATABASE_ROLES
    program_outage: Gap | None = None


def run_end_s(history: History, times: OpTimes) -> float:
    """Return the time of a run's last recorded event, in seconds from the start of the workload."""
    ends = [seconds_in(history, history.end_ns)] if history.end_ns else []
    ends += [seconds_in(history, fault.healed_ns) for fault in history.faults if fault.healed_ns is not None]
    ends += [seconds_in(history, look.at_ns) for look in history.observations[-1:]]
    ends += [float(times.end_s.max())] if len(times.end_s) else []
    return max([0.1, *ends])


def node_lanes(data: ChartData, frame: TimeFrame) -> tuple[Lane, ...]:
    """Return a lane for each node, with its role and timeline, its faults, and its lost and split-brain writes."""
    return tuple(_node_lane(data, frame, node) for node in node_names(data.history))


def _node_lane(data: ChartData, frame: TimeFrame, node: str) -> Lane:
    history = data.history
    bars = []
    for stretch in stretches(history, node, data.end_s):
        if not frame.shows(stretch.start_s, stretch.end_s):
            continue
        label = {"silent": "not answering", "unseen": ""}.get(
            stretch.role, f"{data.roles.of(stretch.role)} · {data.roles.timeline} {stretch.timeline}"
        )
        label += " · async" if stretch.durability in ("async", "local", "off") else ""
        waits = f", commits {_WAITS[stretch.durability]}" if stretch.durability in _WAITS else ""
        title = f"{node}: {label or 'not probed'}{waits}, {stretch.start_s:.1f} to {stretch.end_s:.1f} s"
        bars.append(
            Bar(
                frame.percent(stretch.start_s),
                frame.width(stretch.start_s, stretch.end_s),
                stretch.role,
                label,
                title,
            )
        )
    strips = [*_strips_of_faults(data, frame, node), *_strips_of_acks(data, frame, node)]
    placed = _packed(strips, first_row=1)
    return Lane(node, (*bars, *placed), rows=max((bar.row for bar in placed), default=0) + 1)


_WAITS: Final = {
    "off": "do not wait for the disk",
    "local": "wait for the local disk only",
    "async": "wait for the local disk only",
    "sync": "wait for a standby",
}


def _strips_of_faults(data: ChartData, frame: TimeFrame, node: str) -> list[Bar]:
    strips = []
    for number, fault in enumerate(data.history.faults, 1):
        start_s, end_s = _fault_times(data, fault)
        if node in fault.targets and frame.shows(start_s, end_s):
            strips.append(_fault_bar(frame, number, fault, start_s, end_s))
    return strips


def _strips_of_acks(data: ChartData, frame: TimeFrame, node: str) -> list[Bar]:
    strips = []
    for group in data.losses:
        if group.node == node and frame.shows(group.first_s, group.last_s):
            label = f"{plural(len(group.ops), 'local-only write' if group.local else 'write')} lost"
            when = f"{group.first_s:.1f} to {group.last_s:.1f} s"
            title = f"{label}: acknowledged by {node}{group.on_timeline}, {when}"
            strips.append(_bar(frame, group.first_s, group.last_s, "loss", label, title))
    for writer in data.writers:
        start_s, end_s = seconds_in(data.history, writer.start_ns), seconds_in(data.history, writer.end_ns)
        if writer.node == node and frame.shows(start_s, end_s):
            label = (
                f"split brain · {plural(len(writer.ops), 'write')} on {data.roles.timeline} {writer.timeline}"
            )
            title = f"{label}, {start_s:.1f} to {end_s:.1f} s"
            strips.append(_bar(frame, start_s, end_s, "writer", label, title))
    return strips


def _bar(frame: TimeFrame, start_s: float, end_s: float, kind: str, text: str, title: str) -> Bar:
    return Bar(frame.percent(start_s), max(0.15, frame.width(start_s, end_s)), kind, text, title)


def _fault_bar(frame: TimeFrame, number: int, fault: FaultRecord, start_s: float, end_s: float) -> Bar:
    effect = {True: "took effect", False: "did not take effect", None: "effect not confirmed"}[
        fault.effective
    ]
    kind = "fault" if fault.effective is not False else "toothless"
    title = f"fault {number}: {fault_words(fault)}, {start_s:.1f} to {end_s:.1f} s, {effect}"
    title += f"; {note}" if (note := ending_note(fault.ending, fault.ending_evidence)) else ""
    return _bar(frame, start_s, end_s, kind, _fault_label(fault), title)


def _fault_label(fault: FaultRecord) -> str:
    """Return a fault's name with its process or variant, if any, such as ``process_kill (manager)``."""
    which = fault.params.get("process") or fault.params.get("kind")
    return f"{fault.fault} ({which})" if which else fault.fault


def _fault_times(data: ChartData, fault: FaultRecord) -> tuple[float, float]:
    end_s = data.end_s if (end_ns := held_until_ns(fault)) is None else seconds_in(data.history, end_ns)
    return seconds_in(data.history, fault.started_ns), end_s


def fault_lane(data: ChartData, frame: TimeFrame) -> tuple[Lane, ...]:
    """Return a tuple with the lane that shows all faults, or () if no fault overlaps the chart's period."""
    bars = []
    for number, fault in enumerate(data.history.faults, 1):
        start_s, end_s = _fault_times(data, fault)
        if frame.shows(start_s, end_s):
            band = _fault_bar(frame, number, fault, start_s, end_s)
            bars.append(replace(band, text=f"{band.text} · {', '.join(fault.targets)}"))
    placed = _packed(bars, first_row=0)
    return (Lane("Faults", tuple(placed), max(bar.row for bar in placed) + 1, "faults"),) if placed else ()


def program_lane(data: ChartData, frame: TimeFrame) -> tuple[Lane, ...]:
    """Return a tuple with the lane of the user's program, or () if the run had none."""
    history = data.history
    if not history.programs:
        return ()
    end_s = seconds_in(history, history.end_ns)
    periods = [(0.0, end_s, "running", "running")]
    if gap := data.program_outage:
        from_s, until_s = seconds_in(history, gap.start_ns), seconds_in(history, gap.end_ns)
        label = f"down · {'' if gap.ended else 'at least '}{rounded_seconds(gap.seconds)}"
        periods = [(0.0, from_s, "running", "working"), (from_s, until_s, "loss", label)]
        if gap.ended:
            periods.append((until_s, end_s, "running", "working"))
    bars = []
    for start_s, stop_s, kind, label in periods:
        if stop_s > start_s and frame.shows(start_s, stop_s):
            title = f"your program: {label}, {start_s:.1f} to {stop_s:.1f} s"
            bars.append(_bar(frame, start_s, stop_s, kind, label, title))
    exits = _packed(list(_list_exits(history, frame)), first_row=1)
    return (Lane("Your program", (*bars, *exits), max((bar.row for bar in exits), default=0) + 1, "program"),)


def _list_exits(history: History, frame: TimeFrame) -> Iterator[Bar]:
    """Yield a mark for each time that the program exited with an error."""
    ops = history.ops
    failed = np.flatnonzero(ops.f_is(ENDED) & ~ops.outcome_is(Outcome.OK))
    for index in failed[:_EXITS_MAX].tolist():
        at_s = seconds_in(history, int(ops.complete_ns[index]))
        if frame.shows(at_s, at_s):
            yield _bar(
                frame, at_s, at_s, "writer", "exited", f"exited at {at_s:.1f} s: {ops.error_text(index)}"
            )


def _packed(bars: list[Bar], first_row: int) -> list[Bar]:
    """Assign the bars to rows so that none overlap."""
    ends: list[float] = []
    placed = []
    for bar in sorted(bars, key=lambda bar: bar.left):
        row = next((row for row, end in enumerate(ends) if end <= bar.left), len(ends))
        ends[row : row + 1] = [bar.left + bar.width]
        placed.append(replace(bar, row=first_row + row))
    return placed


def fault_bars(data: ChartData, frame: TimeFrame) -> list[Bar]:
    """Return the bars that shade the periods in which faults were active, for the first ``BANDS_MAX`` faults."""
    bands = []
    for number, fault in enumerate(data.history.faults[:BANDS_MAX], 1):
        start_s, end_s = _fault_times(data, fault)
        if frame.shows(start_s, end_s):
            bands.append(_fault_bar(frame, number, fault, start_s, end_s))
    return bands


def promotions(data: ChartData, frame: TimeFrame) -> list[Bar]:
    """Return a zero-width bar for each moment at which a node was first seen as the primary of a new timeline."""
    marks = []
    for node in node_names(data.history):
        led = 0
        for stretch in stretches(data.history, node, data.end_s):
            new = stretch.role == "primary" and stretch.timeline != led
            if new and stretch.start_s > 0 and frame.shows(stretch.start_s, stretch.start_s):
                label = f"{node} promoted, timeline {stretch.timeline}"
                title = f"{label}, {stretch.start_s:.1f} s"
                marks.append(Bar(frame.percent(stretch.start_s), 0, "promotion", label, title))
            led = stretch.timeline if stretch.role == "primary" else led
    return marks


def after_workload(data: ChartData, frame: TimeFrame) -> Bar | None:
    """Return the idle period after the workload ended, or None if it is unknown or too short to draw."""
    if not data.history.end_ns:
        return None
    end_s = seconds_in(data.history, data.history.end_ns)
    if frame.end_s - end_s < frame.seconds * IDLE_SHARE_MIN:
        return None
    title = f"the workload ended at {end_s:.1f} s"
    return _bar(frame, end_s, frame.end_s, "idle", "workload ended", title)


def lock_lanes(data: ChartData, frame: TimeFrame) -> tuple[Lane, ...]:
    """Return the lanes for the holder of the leader lock and for the DCS leader, if they were observed."""
    lanes = []
    lock_name = "Leader lock" if data.roles == DATABASE_ROLES else "Leader"
    named = {lock_name: lock_stretches(data.history, data.end_s)}
    members = store_leaders(data.history, data.end_s)
    named["DCS leader"] = members
    for name, held in named.items():
        bars = []
        for start_s, end_s, holder in held:
            if frame.shows(start_s, end_s):
                label = {"": "none", "?": "unreachable"}.get(holder, holder)
                kind = {"": "free", "?": "silent"}.get(holder, "lock")
                title = f"{name}: {label}, {start_s:.1f} to {end_s:.1f} s"
                bars.append(Bar(frame.percent(start_s), frame.width(start_s, end_s), kind, label, title))
        if bars:
            lanes.append(Lane(name, tuple(bars), kind="store"))
    return tuple(lanes)

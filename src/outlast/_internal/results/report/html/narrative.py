"""Describes a run as a chronological list of events, with one sentence for each."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.wording import joined, plural, rounded_seconds
from outlast._internal.results.checkers.availability.connections import SAME_OUTAGE_S, longest_connect_gap
from outlast._internal.results.checkers.availability.moments import held_until_ns
from outlast._internal.results.checkers.availability.outage import Gap, longest_gap
from outlast._internal.results.checkers.durability.split_brain import TwoWriters
from outlast._internal.results.checkers.durability.writes import acks_of, final_values, seconds_in
from outlast._internal.results.history.history import FaultRecord, History
from outlast._internal.results.report.fault_report import ending_note
from outlast._internal.results.report.html.losses import LossGroup
from outlast._internal.results.report.load_end import LoadEnd
from outlast._internal.results.report.nodes import Stretch, lock_stretches, node_names, stretches
from outlast._internal.results.report.operator_actions import action_reports

MOMENTS_MAX: Final = 80
SAID_MAX: Final = 12
_ORDER: Final = {"fault": 0, "loss": 2}
"""The sort rank of events in the same hundredth of a second, by kind. Other kinds have rank 1.

This lists a fault before its consequences.
"""


@dataclass(frozen=True, slots=True)
class NarrativeEvent:
    """One event. ``kind`` is ``fault``, ``heal``, ``loss``, ``role``, ``outage`` or ``plain``."""

    at_s: float
    kind: str
    text: str


@dataclass(frozen=True, slots=True)
class RoleNames:
    """The terms that a system uses for its two roles, and for the counter that each promotion increments."""

    primary: str
    standby: str
    timeline: str

    def of(self, role: str) -> str:
        """Translate the role ``primary`` or ``standby`` into this system's term. Other roles are unchanged."""
        return {"primary": self.primary, "standby": self.standby}.get(role, role)


DATABASE_ROLES: Final = RoleNames("primary", "standby", "timeline")
CONSENSUS_ROLES: Final = RoleNames("leader", "follower", "term")


def gaps(history: History) -> dict[str, Gap]:
    """Return the longest outage of each workload, by name.

    A workload is omitted if its data was not read back at the end of the run, or if none of its writes was
    acknowledged.
    """
    names = [name for name in history.ops.f_names if final_values(history, name) is not None]
    return {name: longest_gap(history, name) for name in names if acks_of(history, name).any()}


def story(
    history: History,
    losses: tuple[LossGroup, ...],
    writers: tuple[TwoWriters, ...],
    end_s: float,
    load_end: LoadEnd | None = None,
    names: RoleNames = DATABASE_ROLES,
    outages: Mapping[str, Gap] | None = None,
) -> tuple[NarrativeEvent, ...]:
    """Return the run's events in time order. Role changes are truncated to keep the list near ``MOMENTS_MAX``.

    Args:
        outages: The outages to describe, by workload. By default, they are measured with ``gaps``.
    """
    told = [
        *_load(history, load_end),
        *(moment for fault in history.faults for moment in _fault(history, fault)),
        *(
            NarrativeEvent(action.at_s, "heal", f"Operator action: {action.summary}.")
            for action in action_reports(history)
        ),
        *_losses(losses),
        *_writers(history, writers),
        *_outages(history, gaps(history) if outages is None else outages),
        *(_lock(history, end_s) if names == DATABASE_ROLES else ()),
        *_final(history, losses, end_s),
    ]
    roles = sorted(
        (*_roles(history, end_s, names), *_followers(history, end_s, names)), key=lambda moment: moment.at_s
    )
    shown = max(0, MOMENTS_MAX - len(told))
    told += roles[:shown]
    if omitted := roles[shown:]:
        text = f"{plural(len(omitted), 'later role change is', 'later role changes are')} shown only in the timeline."
        told.append(NarrativeEvent(omitted[0].at_s, "plain", text))
    return tuple(
        sorted(told, key=lambda moment: (round(moment.at_s, 2), _ORDER.get(moment.kind, 1), moment.at_s))
    )


def fault_words(fault: FaultRecord) -> str:
    """Describe a fault, for example as ``net_partition on pg-node-1 (kind=isolate)``."""
    params = ", ".join(
        f"{name}={value}" for name, value in fault.params.items() if value not in (None, "", "none")
    )
    return f"{fault.fault} on {', '.join(fault.targets)}" + (f" ({params})" if params else "")


def _load(history: History, end: LoadEnd | None) -> Iterator[NarrativeEvent]:
    used = set(history.ops.f.tolist())
    names = ", ".join(name for code, name in enumerate(history.ops.f_names) if code in used)
    clients = len(set(history.ops.process.tolist()))
    yield NarrativeEvent(0.0, "plain", f"The workload ({names}) started with {plural(clients, 'client')}.")
    if history.end_ns:
        ended = (
            "The workload ended." if history.complete else "The run was stopped, so the workload ended early."
        )
        if end is not None and end.summary:
            ended = f"The workload {end.summary}."
        yield NarrativeEvent(seconds_in(history, history.end_ns), "plain", ended)


def _fault(history: History, fault: FaultRecord) -> Iterator[NarrativeEvent]:
    bit = {
        True: "took effect",
        False: "was injected, but did not take effect",
        None: "was injected, but its effect was not confirmed",
    }
    at_s = seconds_in(history, fault.started_ns)
    by = f", using {' and '.join(fault.means)}" if fault.means else ""
    yield NarrativeEvent(at_s, "fault", f"The fault {fault_words(fault)} {bit[fault.effective]}{by}.")
    if (end_ns := held_until_ns(fault)) is not None:
        note = ending_note(fault.ending, fault.ending_evidence)
        ended = ("ended" if fault.ending else "was healed") + (f" ({note})" if note else "")
        yield NarrativeEvent(seconds_in(history, end_ns), "heal", f"The fault {fault.fault} {ended}.")


def _losses(losses: tuple[LossGroup, ...]) -> Iterator[NarrativeEvent]:
    for group in losses:
        count = plural(len(group.ops), "write that was", "writes that were")
        who = group.node or "An unknown node"
        lasting = f"From here until {group.last_s:.1f} s, " if len(group.ops) > 1 else ""
        warned = ", with a warning that the commit was only local" if group.local else ""
        yield NarrativeEvent(
            group.first_s,
            "loss",
            f"{lasting}{who} acknowledged {count} later lost{warned}.",
        )


def _writers(history: History, writers: tuple[TwoWriters, ...]) -> Iterator[NarrativeEvent]:
    for writer in writers:
        yield NarrativeEvent(
            seconds_in(history, writer.start_ns),
            "loss",
            f"Split brain: {writer.node or 'a node'} had been replaced, but accepted writes until "
            f"{seconds_in(history, writer.end_ns):.1f} s ({plural(len(writer.ops), 'write')}).",
        )


def _outages(history: History, own: Mapping[str, Gap]) -> Iterator[NarrativeEvent]:
    new = longest_connect_gap(history)
    if new and new.seconds > SAME_OUTAGE_S + max((gap.seconds for gap in own.values()), default=0):
        yield NarrativeEvent(
            seconds_in(history, new.start_ns), "outage", "New connections stopped committing."
        )
        ending = "committed again" if new.ended else "still could not commit"
        text = f"New connections {ending} after {rounded_seconds(new.seconds)}."
        yield NarrativeEvent(seconds_in(history, new.end_ns), "outage", text)
    for workload, gap in own.items():
        if not history.faults:
            continue
        which = f" for {workload}" if len(history.ops.f_names) > 1 or history.programs else ""
        yield NarrativeEvent(
            seconds_in(history, gap.start_ns),
            "outage",
            f"Downtime began{which}.",
        )
        ending = f"Writes resumed{which}" if gap.ended else f"Writes had still not resumed{which}"
        if history.programs:
            ending = "Your program recovered" if gap.ended else "Your program had still not recovered"
        yield NarrativeEvent(
            seconds_in(history, gap.end_ns),
            "outage",
            f"{ending} after {rounded_seconds(gap.seconds)} of downtime.",
        )


def _lock(history: History, end_s: float) -> Iterator[NarrativeEvent]:
    before = ""
    for start_s, _, holder in lock_stretches(history, end_s):
        if start_s > 0 and holder == "?":
            yield NarrativeEvent(start_s, "role", "The DCS became unreachable.")
        elif start_s > 0 and holder and holder != before:
            yield NarrativeEvent(start_s, "role", f"{holder} acquired the leader lock.")
        elif start_s > 0 and not holder:
            yield NarrativeEvent(start_s, "role", f"The leader lock of {before} expired or was released.")
        before = holder if holder != "?" else before


def _roles(history: History, end_s: float, names: RoleNames) -> Iterator[NarrativeEvent]:
    for node in node_names(history):
        before: Stretch | None = None
        led = 0
        for stretch in stretches(history, node, end_s):
            if before is not None and stretch.start_s > 0:
                change = _change(node, before, stretch, led, names)
                if change:
                    yield NarrativeEvent(stretch.start_s, "role", change)
            before = stretch
            led = stretch.timeline if stretch.role == "primary" else led


def _change(node: str, before: Stretch, now: Stretch, led: int, names: RoleNames) -> str:
    if now.role == "silent":
        return f"{node} stopped answering Outlast's probes." if before.role in ("primary", "standby") else ""
    if now.role == "primary" and (before.role != "primary" or before.timeline != now.timeline):
        became = "came back as" if led == now.timeline else "became"
        return f"{node} {became} the {names.primary} ({names.timeline} {now.timeline})."
    if now.role == "standby" and before.role != "standby":
        return f"{node} became a {names.standby} ({names.timeline} {now.timeline})."
    return ""


def _followers(history: History, end_s: float, names: RoleNames) -> Iterator[NarrativeEvent]:
    """Yield one event for each timeline that standbys switched to. The event names those standbys."""
    came: dict[int, list[tuple[float, str]]] = {}
    for node in node_names(history):
        newest, was = 0, ""
        for stretch in stretches(history, node, end_s):
            if stretch.role == was == "standby" and stretch.timeline > newest:
                came.setdefault(stretch.timeline, []).append((stretch.start_s, node))
            newest, was = max(newest, stretch.timeline), stretch.role
    for timeline, those in came.items():
        those.sort()
        nodes = joined([node for _, node in those])
        last = "" if len(those) == 1 else f" (the last of them at {those[-1][0]:.1f} s)"
        yield NarrativeEvent(those[0][0], "role", f"{nodes} switched to {names.timeline} {timeline}{last}.")


def _final(history: History, losses: tuple[LossGroup, ...], end_s: float) -> Iterator[NarrativeEvent]:
    final = history.final
    if final is None:
        return
    rows = ", ".join(f"{name}: {plural(len(values), 'row')}" for name, values in final.values.items())
    lost = sum(len(group.ops) for group in losses if not group.local)
    missing = (
        f" {plural(lost, 'acknowledged write was', 'acknowledged writes were')} missing." if lost else ""
    )
    where = final.primary + (f" ({rows})" if rows else "")
    yield NarrativeEvent(end_s, "plain", f"Outlast read the data back from {where}.{missing}")

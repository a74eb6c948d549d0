"""Lists everything that a step of the tour may do, so that it can be checked before the step starts."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from outlast._internal.base.config import DrillSpec, TimelineEntry
from outlast._internal.base.config.tour import TourStep
from outlast._internal.places.attached.faults.hooks import is_container_switch
from outlast._internal.places.attached.spec import AttachedSpec


def spelled_out(drill: DrillSpec, attached: AttachedSpec) -> DrillSpec:
    """Return a step of the tour as a drill with each of its possible faults and actions. Other drills are unchanged."""
    if drill.tour is None:
        return drill
    timeline = tuple(_entries(drill.tour, drill.timeline[0], attached))
    return replace(drill, tour=None, sequential=True, timeline=timeline)


def tour_obstacle(drill: DrillSpec, attached: AttachedSpec) -> str:
    """Return why no permission would let a step of the tour run on this cluster, or ""."""
    if (tour := drill.tour) is None:
        return ""
    if not tour.is_cautious:
        return "on an attached cluster, a step of the tour must set tour.is_cautious"
    if tour.kind == "loss" and drill.timeline[0].on not in attached.host_names:
        return "on an attached cluster, the tour takes down only one named host at a time"
    if _cuts_replication(tour, attached) and "net_partition" in attached.hooks:
        return "your hook for net_partition cannot cut replication alone"
    is_hard = "host_power_off" in attached.hooks or is_container_switch("host_power_off", attached)
    if may_diverge(tour) and is_hard:
        return "a real power-off would end the agent that keeps replication cut"
    return ""


def may_diverge(tour: TourStep) -> bool:
    """Return whether a step leaves WAL on a node that the next primary lacks."""
    return tour.diverges and _loses_primary(tour)


def _loses_primary(tour: TourStep) -> bool:
    return tour.kind == "takeover" or (bool(tour.primary) and tour.move == "loss")


def _cuts_replication(tour: TourStep, attached: AttachedSpec) -> bool:
    chooses_standby = tour.steering == "synchronous" and bool(tour.primary) and len(attached.nodes) > 2
    return chooses_standby or may_diverge(tour)


def _entries(tour: TourStep, own: TimelineEntry, attached: AttachedSpec) -> Iterator[TimelineEntry]:
    def fault(name: str, on: str, **params: str) -> TimelineEntry:
        return TimelineEntry(at_s=own.at_s, fault=name, on=on, heal=1, params=params)

    if tour.primary and tour.move != "loss":
        yield TimelineEntry(at_s=own.at_s, action=tour.move, on="primary")
    if _cuts_replication(tour, attached):
        yield fault("net_partition", "primary", kind="replication-only")
    if tour.kind != "takeover" and _loses_primary(tour):
        yield fault("host_power_off", "primary")
    if tour.kind != "handover":
        yield replace(own, on="primary") if tour.kind == "takeover" else own
    for carrier in tour.carriers:
        if tour.kind == "handover" and carrier.program == own.params.get("process"):
            for program in dict.fromkeys((carrier.program, carrier.mover or carrier.program)):
                yield from (fault("service_stop", host, process=program) for host in carrier.hosts)
    if tour.switches_over:
        yield TimelineEntry(at_s=own.at_s, action="switchover", on="primary")

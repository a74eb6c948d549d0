"""Generates chaos drills, whose timelines are drawn at random from a seed.

A scenario is a set of weighted choices of faults. The timeline is generated before anything runs, so the same
scenario, duration, seed and cluster file give the same timeline, whatever the cluster does. A target in the
timeline is either symbolic, such as ``primary``, or a node name from the cluster file.

Faults come in waves. The faults in a wave overlap, and a pause is planned between waves. A
random target avoids the node that the wave's first fault took down, because a fault has no effect on such a node.
No wave starts near the end of the drill, so that a failover can finish. After the last wave, all faults are
healed and the cluster must become healthy.

A scenario draws only the choices that apply to the system. Its first fault is drawn from ``Scenario.namesake``, so
that the drill always contains the kind of fault that the scenario is named after. A scenario that tests failover
keeps its fault active until another node is the leader, and checks that this happens.
"""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, Literal

from outlast._internal.base.config import ClientsSpec, ClusterSpec, DrillSpec, TimelineEntry, WorkloadSpec
from outlast._internal.base.config.document import did_you_mean
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.base.registry import Registry
from outlast._internal.drill.faults.registry import fault
from outlast._internal.drill.run.stated_limits import judgeable
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.lab.interfaces.base import Cluster, HasServers
from outlast._internal.lab.interfaces.registry import SYSTEMS, system
from outlast._internal.lab.interfaces.safety import adapted
from outlast._internal.results.checkers.availability.per_fault import TAKES_DOWN

FIRST_S: Final = 3.0
GAP_S: Final = (5.0, 9.0)
HOLD_S: Final = (3.0, 7.0)
TAIL_SHARE: Final = 0.4
"""The fraction of the drill, at its end, in which no new wave (group of overlapping faults) starts.

This quiet period is capped at ``TAIL_S``.
"""

TAIL_S: Final = 30.0
SECOND_AFTER_S: Final = 1.0
RANDOM_NODE: Final = "random-node"
"""A placeholder target that is replaced by a random node from the cluster file when the timeline is generated."""

STANDING: Final = "one-standby"
"""The target that replaces ``RANDOM_NODE`` while an earlier fault keeps a symbolic target, such as ``primary``, down.

The generator cannot know which node the symbolic target will be, so it cannot name a different node.
``one-standby`` is resolved during the run instead, and prefers a standby that is still up.
"""

FAILOVER_S: Final = {"fast": 25.0, "default": 45.0}
"""The seconds that the timeline reserves for a fault that lasts until a failover, by the cluster's timing profile."""

DCS: Final = "dcs-"
"""The prefix of targets that are DCS members."""


@dataclass(frozen=True, slots=True)
class Choice:
    """A fault that a scenario may draw.

    Attributes:
        on: A symbolic target, or ``RANDOM_NODE``.
        weight: How often it is drawn, relative to the other choices.
        until_failover: Whether the fault lasts until another node is the leader (``heal: after_failover``).
    """

    fault: str
    on: str
    weight: int = 1
    params: Mapping[str, JSON] = field(default_factory=dict)
    until_failover: bool = False


@dataclass(frozen=True, slots=True)
class Scenario:
    """The faults and the workload from which a chaos drill is generated.

    Attributes:
        together: The probability that a fault is joined by a second fault that overlaps it.
        rate_per_s: The workload's rate of operations.
        clients: The number of workload clients.
        workload: The workload's name, or None for the system's default.
        namesake: The choices for the drill's first fault, so that every seed includes the kind of fault that the
            scenario is named after. If it is empty, ``choices`` is used.
        checks: The scenario's own checks and their limits. They are added to the checks that every chaos drill has.
    """

    about: str
    choices: tuple[Choice, ...] = ()
    together: float = 0.0
    rate_per_s: float = 200.0
    clients: int = 8
    workload: str | None = None
    namesake: tuple[Choice, ...] = ()
    checks: Mapping[str, bool | int | float] = field(default_factory=dict)


SCENARIOS: Final[Registry[Scenario]] = Registry("scenarios", Scenario)

ALIASES: Final[Mapping[str, str]] = {"run": "all"}
"""Alternative names for scenarios."""


def chaos_drill(name: str, duration_s: float, seed: int, cluster: ClusterSpec) -> DrillSpec:
    """Return a scenario's drill: a pure function of its arguments.

    Raises ConfigError for an unknown scenario, and UnavailableError if one of its faults is not installed or none
    applies to the system.
    """
    name = ALIASES.get(name, name)
    scenario = SCENARIOS.get(name)
    if scenario is None:
        raise ConfigError(f"unknown scenario {name}", hint=did_you_mean(name, SCENARIOS))
    for choice in (*scenario.choices, *scenario.namesake):
        _known(name, choice)
    choices = [choice for choice in scenario.choices if fits(choice, cluster)]
    namesake = [choice for choice in scenario.namesake or scenario.choices if fits(choice, cluster)]
    if scenario.choices and not namesake:
        raise UnavailableError(
            f"{name}: none of this scenario's faults apply to this {cluster.system} configuration"
        )
    brief = [choice for choice in choices if not choice.until_failover]
    rng = random.Random(f"chaos/{name}/{seed}")
    timeline: list[TimelineEntry] = []
    at_s = FIRST_S
    while choices and at_s <= duration_s - min(TAIL_S, duration_s * TAIL_SHARE):
        options = choices if timeline else namesake
        if not scenario.namesake and duration_s - at_s < FAILOVER_S[cluster.profile] + 2 * TAIL_S:
            # Little time is left, and a fault that lasts until a failover could use up all of it.
            options = brief
        first = _draw(options, rng, cluster, at_s)
        timeline.append(first)
        if rng.random() < scenario.together:
            later_s = round(at_s + SECOND_AFTER_S, 1)
            second = [choice for choice in brief if _can_take_effect(choice, first, cluster)]
            if second:
                timeline.append(_draw(second, rng, cluster, later_s, beside=first))
        held_s = rng.uniform(*HOLD_S)
        if first.heal == "after_failover":
            held_s = FAILOVER_S[cluster.profile]
        at_s = round(at_s + held_s + rng.uniform(*GAP_S), 1)
    workload = scenario.workload or own_workload(cluster)
    load = WorkloadSpec(
        name=workload, clients=ClientsSpec(follow=scenario.clients), rate_per_s=scenario.rate_per_s
    )
    limits = {"acked_lost": 0, "two_writers_s": 0, "replicas_equal": True}
    return DrillSpec(
        name=f"chaos-{name}",
        title=f"Chaos: {scenario.about}",
        workload={workload: load},
        timeline=tuple(timeline),
        duration_s=duration_s,
        outage_per_fault=True,
        checks={**judgeable(limits, workload), **scenario.checks},
    )


def refuse(drill: DrillSpec, cluster: Cluster) -> None:
    """Raise UnavailableError if any of a drill's faults cannot be injected here. This changes nothing."""
    for entry in drill.timeline:
        reason = adapted(fault(str(entry.fault)), cluster).unavailable_reason(cluster)
        if reason is not None:
            raise UnavailableError(f"{drill.name}: the fault {entry.fault} cannot be injected here: {reason}")


def _known(scenario: str, choice: Choice) -> None:
    try:
        fault(choice.fault)
    except ConfigError as error:
        raise UnavailableError(
            f"{scenario} requires the fault {choice.fault}, which is not installed", hint=error.hint
        ) from error


def own_workload(cluster: ClusterSpec) -> str:
    """Return the system's default workload. Raises UnavailableError if the system has none."""
    if name := system(cluster.system).workload:
        return name
    for name in WORKLOADS:
        if WORKLOADS.plugin_of(name) == SYSTEMS.plugin_of(cluster.system):
            return name
    raise UnavailableError(
        f"{cluster.system} has no default workload",
        hint="run a drill instead, and specify the workload there",
    )


def fits(choice: Choice, cluster: ClusterSpec) -> bool:
    """Return whether a fault applies to this cluster. ``refuse`` checks later whether the machine supports it."""
    # Killing the manager causes a failover only when its lease expires, and a lease needs a DCS.
    needs_lease = choice.until_failover and choice.params.get("process") == "manager"
    if choice.on.startswith(DCS) or choice.params.get("kind") == "dcs-only" or needs_lease:
        return bool(cluster.dcs)
    needs_servers = fault(choice.fault).needs_servers or choice.params.get("kind") == "replication-only"
    return not needs_servers or issubclass(system(cluster.system).cluster_type, HasServers)


def _can_take_effect(choice: Choice, first: TimelineEntry, cluster: ClusterSpec) -> bool:
    """Return whether a second fault can take effect while the first is active."""
    if first.fault not in TAKES_DOWN:
        return True
    if str(first.on).startswith(DCS):
        return not choice.on.startswith(DCS)
    return choice.on != RANDOM_NODE or len(cluster.nodes) > 1


def _draw(
    choices: Sequence[Choice],
    rng: random.Random,
    cluster: ClusterSpec,
    at_s: float,
    beside: TimelineEntry | None = None,
) -> TimelineEntry:
    """Draw a fault, its target and its duration.

    Args:
        beside: The earlier fault that the new one overlaps, if any. A random target avoids the node that
            ``beside`` took down.
    """
    choice = rng.choices(choices, [option.weight for option in choices])[0]
    on = choice.on
    if on == RANDOM_NODE:
        down = beside.on if beside is not None and beside.fault in TAKES_DOWN else None
        names = [node.name for node in cluster.nodes]
        on = rng.choice([name for name in names if name != down])
        if down is not None and down not in names and not down.startswith(DCS):
            on = STANDING
    heal_s = round(rng.uniform(*HOLD_S), 1)
    heal: Literal["after_failover"] | float = "after_failover" if choice.until_failover else heal_s
    return TimelineEntry(at_s=at_s, fault=choice.fault, on=on, heal=heal, params=dict(choice.params))

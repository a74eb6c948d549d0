"""Detects problems, such as data loss, in a simulated run, and builds the drill that checks them on a real cluster."""

from __future__ import annotations

import math
from collections.abc import Iterable
from dataclasses import dataclass, replace
from itertools import combinations
from typing import Final

from outlast._internal.base.config import ClientsSpec, DrillSpec, WorkloadSpec
from outlast._internal.drill.run.stated_limits import judgeable
from outlast._internal.experiments.simulated.effects import scenario_sentence
from outlast._internal.experiments.simulated.scenarios import (
    PRIMARY,
    RESTART_S,
    STANDBY,
    RandomScenario,
    ScenarioSpace,
)
from outlast._internal.lab.interfaces.simulation import SimulatedRun
from outlast._internal.results.checkers.definition import Limit
from outlast._internal.results.history.assessment import FindingKind

MARGIN_S: Final = 2.0
"""A simulated outage counts as too long only if it exceeds its limit by more than this many seconds.

The margin allows for the simulation's inaccuracy.
"""
TAIL_S: Final = 8.0
"""How long the workload may continue after the allowed outage, so that a longer outage can be measured."""
_ANY_COUNT: Final = 1_000_000
_TITLE_CHARS: Final = 200

HEADINGS: Final = {
    FindingKind.LOST_WRITES: "Data loss",
    FindingKind.TWO_WRITERS: "Split brain",
    FindingKind.NO_FAILOVER: "No writable primary",
    FindingKind.NO_REJOIN: "A node does not rejoin",
    FindingKind.SLOW_RECOVERY: "Slow recovery",
}

Window = tuple[float, float]


@dataclass(frozen=True, slots=True, order=True)
class ScenarioShape:
    """Identifies failing fault scenarios that differ only in their timing.

    It holds the kind of problem that was found and, for each step in order, the fault and the role of its target.
    """

    kind: FindingKind
    steps: tuple[str, ...]

    @classmethod
    def of(cls, space: ScenarioSpace, kind: FindingKind, scenario: RandomScenario) -> ScenarioShape:
        return cls(kind, tuple(f"{step.label} on {space.role(step)}" for step in scenario.steps))

    @property
    def rank(self) -> tuple[int, int]:
        """A sort key: the most severe first, and then the one with the fewest steps."""
        return list(FindingKind).index(self.kind), len(self.steps)


def findings(space: ScenarioSpace, scenario: RandomScenario, run: SimulatedRun) -> tuple[FindingKind, ...]:
    """Return the kinds of failure in a simulated run, the most severe first.

    Return () if one of the faults had no effect, because a real run would then be invalid.
    """
    if run.ineffective:
        return ()
    windows = _excused_windows(space, scenario)
    is_late = run.outage_s > _longest_s(windows) + MARGIN_S
    outlasts_excuse = any(
        not any(start <= step.at_s and step.end_s <= end for start, end in windows) for step in scenario.steps
    )
    is_stuck = not run.has_primary or (is_late and (outlasts_excuse or run.leaderless_s > space.failover_s))
    shown = {
        FindingKind.LOST_WRITES: run.acked_lost > 0,
        FindingKind.TWO_WRITERS: run.two_writers_s > 0,
        FindingKind.NO_FAILOVER: is_stuck,
        FindingKind.NO_REJOIN: run.has_primary and bool(run.not_rejoined),
        FindingKind.SLOW_RECOVERY: is_late and not is_stuck,
    }
    return tuple(kind for kind, is_shown in shown.items() if is_shown)


def scenario_drill(space: ScenarioSpace, scenario: RandomScenario) -> DrillSpec:
    """Convert a fault scenario to a drill that fails on any kind of problem."""
    windows = _excused_windows(space, scenario)
    last_s = max(*(end for _, end in windows), *(step.end_s for step in scenario.steps))
    clients = ClientsSpec(follow=2, pinned=scenario.pinned)
    return DrillSpec(
        name="scenario",
        workload={
            space.workload: WorkloadSpec(name=space.workload, clients=clients, rate_per_s=scenario.rate_per_s)
        },
        timeline=tuple(step.entry() for step in scenario.steps),
        duration_s=math.ceil(last_s + TAIL_S),
        until="recovered",
        recovery_s=math.ceil(3 * space.failover_s),
        checks={"outage_s": math.ceil(_longest_s(windows))},
    )


def suspect_drill(space: ScenarioSpace, kind: FindingKind, scenario: RandomScenario) -> DrillSpec:
    """Convert a fault scenario to a drill that looks for one ``kind`` of problem. The other limits are disabled."""
    drill = scenario_drill(space, scenario)
    any_time_s = drill.duration_s + drill.recovery_s
    is_outage = kind in (FindingKind.NO_FAILOVER, FindingKind.SLOW_RECOVERY)
    limits: dict[str, Limit] = {
        "acked_lost": 0 if kind is FindingKind.LOST_WRITES else _ANY_COUNT,
        "two_writers_s": 0 if kind is FindingKind.TWO_WRITERS else any_time_s,
        "outage_s": drill.checks["outage_s"] if is_outage else any_time_s,
        "replicas_equal": kind is FindingKind.NO_REJOIN,
    }
    heading = f"{HEADINGS[kind]}: "
    return replace(
        drill,
        title=heading + scenario_sentence(space, scenario.steps, _TITLE_CHARS - len(heading)),
        description="Proposed by a simulation. Limits for other kinds of finding are disabled.",
        checks=judgeable(limits, space.workload),
    )


def _excused_windows(space: ScenarioSpace, scenario: RandomScenario) -> list[Window]:
    """Return the periods in which an outage is acceptable, merged and in order.

    Each fault may cause an outage of ``space.failover_s``. If the fault is healed within that time, the period ends
    ``failover_s`` after the healing. The cluster may also stay down while the DCS has no majority or until both of
    two overlapping faults on different hosts end, and for ``failover_s`` afterwards.
    """
    failover_s, windows = space.failover_s, []
    for step in scenario.steps:
        is_beyond_help = space.role(step) not in (PRIMARY, STANDBY) and (
            step.on != "dcs-leader" or len(space.spec.dcs) < 3
        )
        waits_for_heal = is_beyond_help or step.end_s < step.at_s + failover_s
        windows.append((step.at_s, (step.end_s if waits_for_heal else step.at_s) + failover_s))
    for first, second in combinations([step for step in scenario.steps if step.lasts_s], 2):
        is_one_host = first.on == second.on or space.role(first) == space.role(second) == PRIMARY
        if not is_one_host and second.at_s < first.end_s + RESTART_S:
            # Wait for both faults to end: the host that returns first may be too far behind to take over.
            windows.append((second.at_s, max(first.end_s, second.end_s) + failover_s))
    return _merged(windows)


def _merged(windows: Iterable[Window]) -> list[Window]:
    merged: list[Window] = []
    for start, end in sorted(windows):
        if merged and start <= merged[-1][1]:
            merged[-1] = (merged[-1][0], max(end, merged[-1][1]))
        else:
            merged.append((start, end))
    return merged


def _longest_s(windows: Iterable[Window]) -> float:
    return max(end - start for start, end in windows)

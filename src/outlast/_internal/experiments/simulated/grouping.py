"""Groups equivalent simulated findings, and picks a representative scenario for each group (a "suspect").

A finding's pattern consists of its kind, and of each step's target role and effect. The findings are visited from the
simplest to the most complex. A finding joins the first group whose pattern is contained in the finding's own pattern.
If there is no such group, the finding starts a new one. This takes O(shapes × groups) comparisons, where a shape stands
for all findings that differ only in timing.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, replace
from itertools import groupby
from typing import Final

from outlast._internal.experiments.simulated.batch import ShapeTally
from outlast._internal.experiments.simulated.effects import step_effect
from outlast._internal.experiments.simulated.findings import ScenarioShape
from outlast._internal.experiments.simulated.scenarios import ScenarioSpace
from outlast._internal.results.history.assessment import FindingKind

CANDIDATES_MAX: Final = 3
"""How many scenarios of each group are minimised at most, in the search for the most reproducible one."""
BROAD_FROM_STEPS: Final = 3
"""Scenarios with at least this many steps are compared by broad categories of effect, as few match exactly."""


@dataclass(frozen=True, slots=True)
class _Pattern:
    """A kind of finding, with each step's target role and effect.

    Attributes:
        is_ordered: Whether the order of the effects matters. The order matters if any step is an action, such as a
            switchover, rather than a fault.
    """

    kind: FindingKind
    effects: tuple[tuple[str, str], ...]
    is_ordered: bool

    @classmethod
    def of(cls, space: ScenarioSpace, tally: ShapeTally, *, broad: bool) -> _Pattern:
        """Return the pattern of the scenario that represents ``tally``, a set of findings that differ only in timing.

        Consecutive faults usually overlap, so their order is ignored. An action, such as a switchover, keeps its
        position among the faults, because it can change the nodes' roles.
        """
        steps = tally.first.scenario.steps
        effects: list[tuple[str, str]] = []
        for is_action, part in groupby(steps, lambda step: step.lasts_s is None):
            found = [step_effect(space, step, broad=broad) for step in part]
            effects += found if is_action else sorted(found)
        return cls(tally.shape.kind, tuple(effects), any(step.lasts_s is None for step in steps))

    def contains(self, other: _Pattern) -> bool:
        """Return whether this pattern equals the other, or extends it with more steps."""
        if self.kind is not other.kind:
            return False
        if not other.is_ordered:
            return Counter(other.effects) <= Counter(self.effects)
        remaining = iter(self.effects)
        return all(effect in remaining for effect in other.effects)


@dataclass(slots=True)
class FindingGroup:
    """A group of equivalent findings, which is reported as one ``Suspect``.

    Attributes:
        shapes: The findings that have the steps of the group's pattern and no others. Each entry counts findings that
            differ only in timing. The first entry represents the group.
        times: How many scenarios had the finding, including those with more steps than the pattern.
    """

    shapes: list[ShapeTally]
    times: int = 0


def grouped(space: ScenarioSpace, tallies: Iterable[ShapeTally]) -> list[FindingGroup]:
    """Return the groups, the most important first."""
    groups: dict[_Pattern, FindingGroup] = {}
    for tally in sorted(_by_shape(tallies), key=lambda tally: (tally.shape.rank, _preference(tally))):
        exact, broad = (_Pattern.of(space, tally, broad=is_broad) for is_broad in (False, True))
        own = broad if len(tally.shape.steps) >= BROAD_FROM_STEPS else exact
        known = next((other for other in groups if exact.contains(other) or own.contains(other)), own)
        group = groups.setdefault(known, FindingGroup([]))
        group.times += tally.times
        if known == own:
            group.shapes.append(tally)
    return sorted(groups.values(), key=_importance)


def _importance(group: FindingGroup) -> tuple[int, bool, int, int, ScenarioShape]:
    """Return a sort key for groups.

    The criteria are, in order: severity, reproduction by at least half of the seeds, fewest steps, and frequency.
    """
    best = group.shapes[0]
    severity, steps = best.shape.rank
    return severity, _share(best) < 0.5, steps, -group.times, best.shape


def _by_shape(tallies: Iterable[ShapeTally]) -> Iterable[ShapeTally]:
    """Merge the tallies whose scenarios differ only in timing, and add up their counts.

    Each merged tally keeps the most reproducible finding. Ties go to the finding that was rerun most often, and
    then to the lowest seed.
    """
    merged: dict[ScenarioShape, ShapeTally] = {}
    for tally in sorted(tallies, key=lambda tally: (-_share(tally), -tally.first.tried, tally.first.seed)):
        merged.setdefault(tally.shape, replace(tally, times=0)).times += tally.times
    return merged.values()


def _preference(tally: ShapeTally) -> tuple[float, bool, float, int]:
    """Return a sort key that puts the most reproducible findings first, and among those the shortest scenario.

    Findings that were not rerun with other seeds come last, with the most frequent first.
    """
    finding = tally.first
    if not finding.tried:
        return 0.0, True, -tally.times, finding.seed
    return -_share(tally), False, max(step.end_s for step in finding.scenario.steps), finding.seed


def _share(tally: ShapeTally) -> float:
    return tally.first.shown / max(1, tally.first.tried)

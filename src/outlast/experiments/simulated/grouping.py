"""Groups findings into suspects by what their faults do, and picks the scenario that stands for each."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, replace
from itertools import groupby
from typing import Final

from outlast.experiments.simulated.batch import ShapeTally
from outlast.experiments.simulated.effects import step_effect
from outlast.experiments.simulated.findings import ScenarioShape
from outlast.experiments.simulated.scenarios import ScenarioSpace
from outlast.history.assessment import FindingKind

CANDIDATES_MAX: Final = 3
"""How many shapes of one suspect are polished, to find the one that is the most reproducible."""
BROAD_FROM_STEPS: Final = 3
"""Longer scenarios are compared by broad effects: they have so many variants that few would ever meet."""


@dataclass(frozen=True, slots=True)
class _Pattern:
    """A kind of finding with each step's role and effect. ``is_ordered``: one of the steps is an action."""

    kind: FindingKind
    effects: tuple[tuple[str, str], ...]
    is_ordered: bool

    @classmethod
    def of(cls, space: ScenarioSpace, tally: ShapeTally, *, broad: bool) -> _Pattern:
        """Faults overlap, so their order is dropped. An action comes before or after a fault, and moves roles."""
        steps = tally.first.scenario.steps
        effects: list[tuple[str, str]] = []
        for is_action, part in groupby(steps, lambda step: step.lasts_s is None):
            found = [step_effect(space, step, broad=broad) for step in part]
            effects += found if is_action else sorted(found)
        return cls(tally.shape.kind, tuple(effects), any(step.lasts_s is None for step in steps))

    def contains(self, other: _Pattern) -> bool:
        """Whether it is the other pattern, perhaps with more steps."""
        if self.kind is not other.kind:
            return False
        if not other.is_ordered:
            return Counter(other.effects) <= Counter(self.effects)
        remaining = iter(self.effects)
        return all(effect in remaining for effect in other.effects)


@dataclass(slots=True)
class FindingGroup:
    """The findings of one suspect.

    Attributes:
        shapes: Those without further steps, the best first. The first stands for the group.
        times: How many scenarios showed it, with further steps or without.
    """

    shapes: list[ShapeTally]
    times: int = 0


def grouped(space: ScenarioSpace, tallies: Iterable[ShapeTally]) -> list[FindingGroup]:
    """Return the groups, the most important first."""
    groups: dict[_Pattern, FindingGroup] = {}
    for tally in sorted(_by_shape(tallies), key=lambda one: (one.shape.rank, _preference(one))):
        exact, broad = (_Pattern.of(space, tally, broad=is_broad) for is_broad in (False, True))
        own = broad if len(tally.shape.steps) >= BROAD_FROM_STEPS else exact
        known = next((other for other in groups if exact.contains(other) or own.contains(other)), own)
        group = groups.setdefault(known, FindingGroup([]))
        group.times += tally.times
        if known == own:
            group.shapes.append(tally)
    return sorted(groups.values(), key=_importance)


def _importance(group: FindingGroup) -> tuple[int, bool, int, int, ScenarioShape]:
    """Sorts by severity, then those that most seeds show first, then by fewest steps and by frequency."""
    best = group.shapes[0]
    severity, steps = best.shape.rank
    return severity, _share(best) < 0.5, steps, -group.times, best.shape


def _by_shape(tallies: Iterable[ShapeTally]) -> Iterable[ShapeTally]:
    """Return one tally for each shape, with its most reproducible finding, or else that of its lowest seed."""
    merged: dict[ScenarioShape, ShapeTally] = {}
    for tally in sorted(tallies, key=lambda one: (-_share(one), -one.first.tried, one.first.seed)):
        merged.setdefault(tally.shape, replace(tally, times=0)).times += tally.times
    return merged.values()


def _preference(tally: ShapeTally) -> tuple[float, bool, float, int]:
    """Sorts the most reproducible first, and then the shortest. Unpolished shapes follow, by their frequency."""
    finding = tally.first
    if not finding.tried:
        return 0.0, True, -tally.times, finding.seed
    return -_share(tally), False, max(step.end_s for step in finding.scenario.steps), finding.seed


def _share(tally: ShapeTally) -> float:
    return tally.first.shown / max(1, tally.first.tried)

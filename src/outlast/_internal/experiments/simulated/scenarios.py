"""Generates random schedules of faults that a simulator models and that a real lab can also run."""

from __future__ import annotations

import random
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import combinations
from typing import Any, Final

from outlast._internal.base.config import ClusterSpec, DrillSpec, TimelineEntry
from outlast._internal.base.errors import UnavailableError
from outlast._internal.drill.faults.base import Mechanism
from outlast._internal.drill.faults.process.process_signal import MANAGER
from outlast._internal.drill.faults.registry import fault
from outlast._internal.drill.run.load import CLIENT_HOST
from outlast._internal.drill.run.timeline_fit import check_timeline_fits
from outlast._internal.experiments.campaigns.chaos import own_workload
from outlast._internal.lab.clusters.capability_stub import unstarted
from outlast._internal.lab.interfaces.base import Cluster

FIRST_S: Final = 2.0
RESTART_S: Final = 5.0
"""How long a host may still be starting after its fault is healed."""
RATES_PER_S: Final = (2.0, 2.0, 10.0, 50.0)
"""The workload rates to draw from.

At a low rate, the standbys usually catch up between two writes, so that lag does not decide an election.
"""

PRIMARY: Final = "primary"
STANDBY: Final = "standby"
_STANDBY_TARGETS: Final = ("one-standby", "sync-standby")
_DCS_TARGETS: Final = ("dcs-leader", "dcs-majority", "dcs-all")
_STEP_COUNTS: Final = (1, 2, 2, 2, 2, 2, 2, 3, 3, 3, 3, 4, 4)
_LONG_LENGTHS: Final = ((1.1, 1.5), (1.1, 2.0))
"""Ranges for a fault's duration, as multiples of the failover time.

Half of the scenarios use only these long durations, so that their faults overlap.
"""
_ANY_LENGTHS: Final = ((0.04, 0.4), (0.4, 1.1), *_LONG_LENGTHS)
_DRAWS_MAX: Final = 20


@dataclass(frozen=True, slots=True)
class ScenarioStep:
    """One step of a scenario: a fault that lasts ``lasts_s``, or a one-off action if ``lasts_s`` is None."""

    name: str
    on: str
    params: Mapping[str, Any]
    at_s: float = FIRST_S
    lasts_s: float | None = None

    @property
    def end_s(self) -> float:
        """The time at which the fault is healed. For an action, this is the time at which it runs."""
        return self.at_s + (self.lasts_s or 0.0)

    @property
    def label(self) -> str:
        """The step's name, with the parameters that distinguish it from other faults of that name."""
        details = ", ".join(str(value) for key, value in self.params.items() if key != "to")
        return f"{self.name} ({details})" if details else self.name

    def entry(self) -> TimelineEntry:
        """Return the step as an entry of a drill's timeline."""
        kind: dict[str, Any] = (
            {"action": self.name} if self.lasts_s is None else {"fault": self.name, "heal": self.lasts_s}
        )
        return TimelineEntry(at_s=self.at_s, on=self.on, params=dict(self.params), **kind)


@dataclass(frozen=True, slots=True)
class RandomScenario:
    """A series of steps in time order, and the workload that runs during them.

    Attributes:
        pinned: Whether the workload also has, for each node, a client that always connects to that node, whatever
            its role.
    """

    steps: tuple[ScenarioStep, ...]
    rate_per_s: float
    pinned: bool

    def with_steps(self, steps: Sequence[ScenarioStep]) -> RandomScenario:
        """Return a copy with other steps, sorted by time and shifted so that the first is at ``FIRST_S``."""
        shift_s = min(step.at_s for step in steps) - FIRST_S
        moved = (replace(step, at_s=round(step.at_s - shift_s, 2)) for step in steps)
        return replace(self, steps=tuple(sorted(moved, key=lambda step: step.at_s)))


@dataclass(frozen=True, slots=True)
class ScenarioSpace:
    """The steps from which the scenarios for one cluster are drawn.

    Attributes:
        failover_s: The downtime that the cluster's settings allow for one failover.
        choices: For each fault or action, one step for each target that it can be applied to.
        left_out: The faults that ``outlast drill`` would refuse on this cluster, each with the reason.
    """

    spec: ClusterSpec
    workload: str
    failover_s: float
    choices: tuple[tuple[ScenarioStep, ...], ...]
    left_out: tuple[str, ...] = ()

    @classmethod
    def of(cls, spec: ClusterSpec, faults: Sequence[TimelineEntry]) -> ScenarioSpace:
        """Return the space from which scenarios with these faults are drawn.

        Raises UnavailableError if none of the faults applies to the cluster.
        """
        cluster = unstarted(spec, CLIENT_HOST)
        choices, left_out = [], []
        for entry in faults:
            steps = list(_aimed(entry, spec))
            refusals = [_refusal(step, cluster) for step in steps]
            if fitting := tuple(step for step, refusal in zip(steps, refusals, strict=True) if not refusal):
                choices.append(fitting)
            else:
                left_out.append(f"{steps[0].label} is skipped: {refusals[0]}")
        if not choices:
            raise UnavailableError(f"none of the simulated faults apply to this cluster; {left_out[0]}")
        return cls(spec, own_workload(spec), cluster.model.outage_s, tuple(choices), tuple(left_out))

    @classmethod
    def without_faults(cls, spec: ClusterSpec) -> ScenarioSpace:
        """Return a space with no faults to draw from, for examining existing scenarios without a simulator."""
        return cls(spec, own_workload(spec), unstarted(spec, CLIENT_HOST).model.outage_s, ())

    def draw(self, seed: int) -> RandomScenario:
        """Return the scenario of a seed."""
        rng = random.Random(seed)
        steps: list[ScenarioStep] = []
        count = rng.choice(_STEP_COUNTS)
        lengths = rng.choice((_ANY_LENGTHS, _LONG_LENGTHS))
        for _ in range(_DRAWS_MAX):
            step = self._draw_step(rng, steps, lengths)
            if self.is_runnable([*steps, step]):
                steps.append(step)
            if len(steps) == count:
                break
        return RandomScenario(tuple(steps), rng.choice(RATES_PER_S), pinned=rng.random() < 0.9)

    def role(self, step: ScenarioStep) -> str:
        """Return the role of a step's target when the drill starts: ``primary``, ``standby``, or a DCS target."""
        names = [node.name for node in self.spec.nodes]
        if step.on in (PRIMARY, self.spec.primary().name):
            return PRIMARY
        return STANDBY if step.on in (*_STANDBY_TARGETS, *names) else step.on

    def is_runnable(self, steps: Sequence[ScenarioStep]) -> bool:
        """Return whether, in a real lab, every step is expected to find its target and take effect."""
        for place, step in enumerate(steps):
            earlier = steps[:place]
            # The nodes are sure to still have their initial roles only if all earlier steps targeted standbys.
            roles_hold = all(self.role(other) == STANDBY for other in earlier)
            if step.on == PRIMARY and not roles_hold:
                return False
            if step.on in _STANDBY_TARGETS and earlier:
                return False
        return not any(self._clash(first, second) for first, second in combinations(steps, 2))

    def by_role(self, steps: Sequence[ScenarioStep]) -> tuple[ScenarioStep, ...]:
        """Replace the initial primary's name with ``primary`` in the steps that run before a failover is possible."""
        named = list(steps)
        for place, step in enumerate(steps):
            if self.role(step) == PRIMARY:
                named[place] = replace(step, on=PRIMARY)
            if self.role(step) != STANDBY:
                break
        return tuple(named)

    def _draw_step(
        self, rng: random.Random, earlier: Sequence[ScenarioStep], lengths: Sequence[tuple[float, float]]
    ) -> ScenarioStep:
        is_hit = any(self.role(step) == PRIMARY for step in earlier)
        is_degraded = bool(earlier) and all(self.role(step) == STANDBY for step in earlier)
        odds = [_odds(steps[0], is_degraded=is_degraded) for steps in self.choices]
        targets = rng.choices(self.choices, odds)[0]
        # Little happens to a cluster until its primary is hit, so favour the primary until a step has hit it.
        weights = [
            3 if not is_hit and self.role(step) == PRIMARY and "to" not in step.params else 1
            for step in targets
        ]
        step = rng.choices(targets, weights)[0]
        at_s = earlier[-1].at_s + self._draw_gap_s(rng) if earlier else FIRST_S
        low, high = rng.choice(lengths)
        lasts_s = None if step.lasts_s is None else round(rng.uniform(low, high) * self.failover_s, 1)
        return replace(step, at_s=round(at_s, 2), lasts_s=lasts_s)

    def _draw_gap_s(self, rng: random.Random) -> float:
        """Return a random delay after the previous step.

        The new step starts in one of three periods: almost immediately, before the cluster detects the previous
        step, or around the time of the failover.
        """
        low, high = rng.choice(((0.002, 0.06), (0.06, 0.7), (0.06, 0.7), (0.6, 1.1)))
        return rng.uniform(low, high) * self.failover_s

    def _clash(self, first: ScenarioStep, second: ScenarioStep) -> bool:
        """Return whether two steps may conflict on one host: one undoes the other, or leaves it nothing to act on."""
        role = self.role(first)
        if role in (PRIMARY, STANDBY):
            may_meet = role == self.role(second) and (
                role == PRIMARY or first.on in (second.on, *_STANDBY_TARGETS)
            )
        else:
            may_meet = self.role(second) not in (PRIMARY, STANDBY)
        if not may_meet or second.at_s > first.end_s + RESTART_S:
            return False
        mechanisms = [fault(step.name).mechanism for step in (first, second)]
        if mechanisms == [Mechanism.SIGNAL] * 2:
            return first.params == second.params
        coexist = {Mechanism.SIGNAL, Mechanism.FILTER, Mechanism.MANAGER}
        return first.label == second.label or not coexist.issuperset(mechanisms)


def _odds(step: ScenarioStep, *, is_degraded: bool) -> int:
    """Return the weight with which a fault or action is drawn.

    Args:
        is_degraded: Whether there are earlier steps, and all of them targeted standbys.
    """
    if step.lasts_s is None:
        return 6 if is_degraded else 1  # most actions need a primary, so favour them while it is unharmed
    # Partial failures get twice the weight. They are more varied than the loss of an entire host, and they give the
    # nodes conflicting views of the cluster.
    is_partial = step.params.get("process") == MANAGER or step.params.get("kind", "isolate") != "isolate"
    return 2 if is_partial else 1


def _aimed(entry: TimelineEntry, spec: ClusterSpec) -> Iterator[ScenarioStep]:
    """Yield a step for a fault or action on its usual target, and one for every other target of the same kind."""
    name, usual = entry.fault or str(entry.action), entry.on or PRIMARY
    step = ScenarioStep(name, usual, dict(entry.params), lasts_s=None if entry.action else 1.0)
    nodes = [node.name for node in spec.nodes]
    if any(param.name == "to" for param in fault(name).params):
        standbys = [node for node in nodes if node != spec.primary().name]
        yield step
        yield from (replace(step, params={**step.params, "to": node}) for node in standbys)
        return
    if usual in (PRIMARY, *_STANDBY_TARGETS, *nodes):
        others: Sequence[str] = (PRIMARY, *_STANDBY_TARGETS, *nodes)
    else:
        others = _DCS_TARGETS if usual.startswith("dcs-") and len(spec.dcs) > 1 else ()
    yield from (replace(step, on=target) for target in dict.fromkeys((usual, *others)))


def _refusal(step: ScenarioStep, cluster: Cluster) -> str:
    """Return why ``outlast drill`` would refuse a step, or ""."""
    try:
        check_timeline_fits(DrillSpec(timeline=(step.entry(),)), cluster, None)
    except UnavailableError as error:
        return str(getattr(error, "reason", error.message))
    return ""

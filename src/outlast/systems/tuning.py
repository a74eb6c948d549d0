"""What ``outlast tune`` needs to know of a system: its timeouts, and how long a stall they tolerate."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from outlast.config.cluster import ClusterSpec
from outlast.systems.base import OutageModel

Timing = tuple[str, ...]
"""Settings as ``key=value`` texts."""


@dataclass(frozen=True, slots=True)
class Knob:
    """The timeout that decides how soon a manager fails over.

    Attributes:
        steps: Its values, from the shortest to the longest.
        timing: Returns the settings of a step for a cluster, the deciding one first.
        rule_s: Returns, by the manager's documentation, the longest stall of the primary that is always tolerated,
            and the longest that may be.
        model: Returns the outage to expect.
        in_force: Returns all timeouts by the manager's own names, including those that come from the profile.
        illegal: Returns why the manager would refuse a cluster's timeouts, or None.
    """

    steps: range
    timing: Callable[[ClusterSpec, int], Timing]
    rule_s: Callable[[ClusterSpec], tuple[float, float]]
    model: Callable[[ClusterSpec], OutageModel]
    in_force: Callable[[ClusterSpec], Mapping[str, int]]
    illegal: Callable[[ClusterSpec], str | None] = lambda _spec: None

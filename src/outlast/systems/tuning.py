"""What ``outlast tune`` needs to know of a system: its timeouts, and how long a stall they tolerate."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from outlast.config.cluster import ClusterSpec
from outlast.systems.base import OutageModel

Timing = tuple[str, ...]
"""A set of timeout settings, each as a ``key=value`` string."""


@dataclass(frozen=True, slots=True)
class Knob:
    """The timeout that determines how soon a manager fails over.

    Attributes:
        steps: The values to try, from the shortest to the longest.
        timing: Returns a cluster's settings for one step, with the main timeout first.
        rule_s: Returns two bounds from the manager's documentation: the longest stall of the primary that is
            always tolerated, and the longest that is sometimes tolerated.
        model: Returns the expected downtime.
        in_force: Returns all effective timeouts under the manager's own names, including those from the
            profile.
        illegal: Returns why the manager would reject a cluster's timeouts, or None.
    """

    steps: range
    timing: Callable[[ClusterSpec, int], Timing]
    rule_s: Callable[[ClusterSpec], tuple[float, float]]
    model: Callable[[ClusterSpec], OutageModel]
    in_force: Callable[[ClusterSpec], Mapping[str, int]]
    illegal: Callable[[ClusterSpec], str | None] = lambda _spec: None

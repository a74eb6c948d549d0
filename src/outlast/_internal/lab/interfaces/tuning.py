"""Describes a cluster manager's failover timeouts, so that ``outlast tune`` can vary them."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.interfaces.base import OutageModel

Timing = tuple[str, ...]
"""A set of timeout settings, each as a ``key=value`` string."""


@dataclass(frozen=True, slots=True)
class Knob:
    """The timeout that determines how soon a manager fails over.

    Attributes:
        steps: The values to try, from the shortest to the longest.
        timing: A function that returns a cluster's timeout settings for one of the ``steps``, with the main timeout
            first.
        rule_s: A function that returns two durations, derived from the manager's timeouts. A stall of the
            primary should cause no failover if it is shorter than the first, and should cause one if it is longer
            than the second.
        model: A function that returns a cluster's expected downtime.
        in_force: A function that returns all of a cluster's effective timeouts, including those that its
            ``profile`` setting implies, keyed by the manager's setting names.
        illegal: A function that returns why the manager would reject a cluster's timeouts, or None.
    """

    steps: range
    timing: Callable[[ClusterSpec, int], Timing]
    rule_s: Callable[[ClusterSpec], tuple[float, float]]
    model: Callable[[ClusterSpec], OutageModel]
    in_force: Callable[[ClusterSpec], Mapping[str, int]]
    illegal: Callable[[ClusterSpec], str | None] = lambda _spec: None

"""Defines the pg_auto_failover timeouts that ``outlast tune`` varies, and how long a primary may stall."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.interfaces.tuning import Knob
from outlast._internal.systems.pg_auto_failover import settings


def _rule(spec: ClusterSpec) -> tuple[float, float]:
    """Return two bounds, in seconds, on how long the primary can be unresponsive before a failover.

    A stall shorter than the first bound should cause no failover, and a stall longer than the second should.

    Each bound has a margin of one second, because keepers report once a second and the monitor decides only
    when a report arrives.
    """
    return max(0, settings.pace(spec)["node_considered_unhealthy_timeout"] / 1000 - 1), settings.detection_s(
        spec
    ) + 1


KNOB: Final = Knob(
    range(3, 601),
    lambda _spec, seconds: (
        f"pg_auto_failover.node_considered_unhealthy_timeout={seconds * 1000}",
        f"pg_auto_failover.network_partition_timeout={seconds}",
    ),
    _rule,
    settings.outage_model,
    lambda spec: {name: settings.pace(spec)[name] for name in settings.FAST},
)

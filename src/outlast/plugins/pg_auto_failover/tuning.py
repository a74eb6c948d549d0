"""The timeout of pg_auto_failover that ``outlast tune`` varies, and how long a stall it tolerates."""

from __future__ import annotations

from typing import Final

from outlast.config.cluster import ClusterSpec
from outlast.plugins.pg_auto_failover import settings
from outlast.systems.tuning import Knob


def _rule(spec: ClusterSpec) -> tuple[float, float]:
    """Return the longest stall that is always tolerated and the longest that may be, in seconds.

    Each bound allows for one second, because keepers report once a second and the monitor decides only when a
    report arrives.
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

"""Lets ``outlast tune`` vary Pgpool-II's ``health_check_max_retries``.

For each value, it predicts how long the primary can stall without causing a failover.
"""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.interfaces.tuning import Knob
from outlast._internal.systems.pgpool import settings


def _rule(spec: ClusterSpec) -> tuple[float, float]:
    """Return two limits, in seconds, on a stall of the primary.

    A stall below the first limit should cause no failover, and a stall above the second should. To cause
    a failover, a stall must last until the final retry of a health check.
    """
    checks = settings.pace(spec)
    retries_s = checks.retries * (checks.timeout_s + checks.delay_s)
    return retries_s, checks.period_s + retries_s + checks.timeout_s


KNOB: Final = Knob(
    range(1, 201),
    lambda _spec, retries: (f"pgpool.health_check_max_retries={retries}",),
    _rule,
    settings.outage_model,
    settings.health_checks,
)

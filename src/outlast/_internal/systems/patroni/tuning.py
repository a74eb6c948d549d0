"""Defines how ``outlast tune`` varies Patroni's ttl, and how long the primary may stall at each ttl."""

from __future__ import annotations

from dataclasses import asdict
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.interfaces.tuning import Knob, Timing
from outlast._internal.systems.patroni import settings


def _timing(spec: ClusterSpec, ttl: int) -> Timing:
    """Return the settings for a ttl, with the longest retry_timeout that the ttl allows.

    That retry_timeout tolerates the longest DCS outage, and does not slow down a failover.
    """
    loop_wait = min(settings.timing(spec).loop_wait, ttl // 2)
    return (
        f"patroni.ttl={ttl}",
        f"patroni.loop_wait={loop_wait}",
        f"patroni.retry_timeout={(ttl - loop_wait) // 2}",
    )


def _rule(spec: ClusterSpec) -> tuple[float, float]:
    """Return two limits, in seconds, on a stall of the primary.

    A stall below the first limit should not cause a failover, and a stall above the second should. The leader renews
    its key every loop_wait, so the key may be up to loop_wait old when the stall begins. After the key expires,
    another node may need up to loop_wait to take it.
    """
    timing = settings.timing(spec)
    return timing.ttl - timing.loop_wait, timing.ttl + timing.loop_wait


KNOB: Final = Knob(
    range(20, 601),
    _timing,
    _rule,
    settings.outage_model,
    lambda spec: asdict(settings.timing(spec)),
    settings.illegal_timing,
)

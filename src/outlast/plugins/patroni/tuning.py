"""The timeout of Patroni that ``outlast tune`` varies, and how long a stall it tolerates."""

from __future__ import annotations

from dataclasses import asdict
from typing import Final

from outlast.config.cluster import ClusterSpec
from outlast.plugins.patroni import settings
from outlast.systems.tuning import Knob, Timing


def _timing(spec: ClusterSpec, ttl: int) -> Timing:
    """The longest retry_timeout that ttl allows costs no outage, and forgives the DCS most."""
    loop_wait = min(settings.timing(spec).loop_wait, ttl // 2)
    return (
        f"patroni.ttl={ttl}",
        f"patroni.loop_wait={loop_wait}",
        f"patroni.retry_timeout={(ttl - loop_wait) // 2}",
    )


def _rule(spec: ClusterSpec) -> tuple[float, float]:
    """The leader renews its key every loop_wait, and another node takes an expired one in its next round."""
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

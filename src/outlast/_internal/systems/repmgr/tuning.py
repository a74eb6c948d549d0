"""Defines which repmgr setting ``outlast tune`` varies, and how long a primary may stall without a failover."""

from __future__ import annotations

from typing import Final

from outlast._internal.systems.repmgr import settings
from outlast.sdk import ClusterSpec, Knob


def _rule(spec: ClusterSpec) -> tuple[float, float]:
    """Return two bounds, in seconds, on how long the primary can be unresponsive before a failover.

    A stall shorter than the first bound should cause no failover, and one longer than the second should cause one.

    To cause a failover, a stall must outlast a ping and every reconnection attempt, each of which waits for
    ``connect_timeout``. The first bound counts only the reconnection attempts. The second adds the wait for the next
    ping and that ping's timeout.
    """
    look_s, attempts, pause_s = settings.timing(spec).values()
    connect_s = settings.connect_timeout_s(spec)
    last_s = attempts * connect_s + (attempts - 1) * pause_s
    return last_s, look_s + last_s + connect_s


KNOB: Final = Knob(
    range(1, 201),
    lambda _spec, attempts: (f"repmgr.reconnect_attempts={attempts}",),
    _rule,
    settings.outage_model,
    settings.timing,
)

"""The timeout of repmgr that ``outlast tune`` varies, and how long a stall it tolerates."""

from __future__ import annotations

from typing import Final

from outlast.plugins.repmgr import settings
from outlast.sdk import ClusterSpec, Knob


def _rule(spec: ClusterSpec) -> tuple[float, float]:
    """Return the longest stall that is always tolerated and the longest that may be, in seconds.

    To cause a failover, a stall must outlast a ping and every reconnection attempt, each of which waits for
    ``connect_timeout``.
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

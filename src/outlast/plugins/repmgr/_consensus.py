"""Computes how many reconnect attempts repmgr needs when ``primary_visibility_consensus`` is on.

Source: repmgrd-physical.c, do_election.
"""

from __future__ import annotations

import math


def attempts_for_consensus(monitor_interval_s: int, reconnect_interval_s: int) -> int:
    """Return the lowest ``reconnect_attempts`` that allows a failover with ``primary_visibility_consensus`` on.

    The other nodes report a crashed primary as visible for two more monitoring intervals. An election within that
    time cancels the failover permanently. A standby holds the election when its reconnect attempts run out, so the
    attempts must outlast those two intervals.
    """
    return math.ceil(2 * monitor_interval_s / max(1, reconnect_interval_s)) + 1

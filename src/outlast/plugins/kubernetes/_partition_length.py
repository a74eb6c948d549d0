"""Lengthens the built-in primary-partition drill so that CloudNativePG has time to fail over.

The operator can still reach the isolated pod, and the pod's readiness probe passes. Nothing happens until the
liveness probe fails. The kubelet then starts a smart shutdown, which waits for the open sessions.
"""

from __future__ import annotations

import logging
from dataclasses import replace
from typing import Final

from outlast.config import DrillSpec, load_drill
from outlast.errors import UnavailableError
from outlast.plugins.kubernetes.operators.cloudnative import _outage_s

LOG: Final = logging.getLogger(__name__)

DRILL: Final = "primary-partition"
LIVENESS_S: Final = 30
"""The default of ``livenessProbeTimeout``."""


def lengthened(drill: DrillSpec, outage_s: float) -> DrillSpec:
    """Return the drill to run on CloudNativePG. Raises UnavailableError if the user's duration is too short."""
    if drill.name != DRILL or len(drill.timeline) != 1:
        return drill
    usual, (entry,) = load_drill(DRILL), drill.timeline
    if isinstance(entry.heal, str) or replace(entry, at_s=usual.timeline[0].at_s) != usual.timeline[0]:
        return drill  # the user has chosen the fault or its length
    # The cluster file's outage_s may be the user's RTO, which does not make the operator faster.
    heal_s = LIVENESS_S + max(outage_s, _outage_s({}))
    duration_s = drill.duration_s
    if duration_s == usual.duration_s:
        duration_s += heal_s - entry.heal
    if duration_s <= entry.at_s + heal_s:
        raise UnavailableError(
            f"{DRILL} would end before CloudNativePG fails over, which can take {heal_s:g} s",
            hint=f"set duration to more than {entry.at_s + heal_s:g}s, or choose another timeline.0.heal",
        )
    LOG.warning(
        "note: the partition lasts %g s, because CloudNativePG can take that long to fail over", heal_s
    )
    return replace(drill, timeline=(replace(entry, heal=heal_s),), duration_s=duration_s)

"""Adapts the built-in drills, which were written for labs, to Kubernetes. A value that the user has set is kept."""

from __future__ import annotations

import logging
from dataclasses import replace
from typing import Final

from outlast.config import DrillSpec, load_drill
from outlast.errors import UnavailableError
from outlast.plugins.kubernetes.operators.cloudnative import _outage_s

LOG: Final = logging.getLogger(__name__)

RATE_PER_S_MAX: Final = 40.0
"""Each write passes through kubectl, the API server and a kubelet, where it costs about 1.5 ms of CPU time."""
PARTITION: Final = "primary-partition"
LIVENESS_S: Final = 30
"""The default of ``livenessProbeTimeout``."""


def slowed(drill: DrillSpec) -> DrillSpec:
    """Return the drill with its built-in rate of writes lowered to one that the relay can carry."""
    load = drill.workload.get("append")
    if load is None or "workload.append.rate" not in drill.shipped_keys:
        return drill
    if load.rate_per_s is None or load.rate_per_s <= RATE_PER_S_MAX:
        return drill
    LOG.warning(
        "note: the clients write %g rows per second instead of %g, because they connect through the relay",
        RATE_PER_S_MAX,
        load.rate_per_s,
    )
    return replace(drill, workload={**drill.workload, "append": replace(load, rate_per_s=RATE_PER_S_MAX)})


def lengthened(drill: DrillSpec, outage_s: float) -> DrillSpec:
    """Return the drill with a built-in partition that lasts until CloudNativePG has had time to fence the primary.

    The isolated primary runs until its liveness probe fails. The kubelet then starts a smart shutdown, which
    waits for the open sessions. Raises UnavailableError if the user's duration is too short.
    """
    if drill.name != PARTITION or len(drill.timeline) != 1 or "timeline.0.heal" not in drill.shipped_keys:
        return drill
    usual, (entry,) = load_drill(PARTITION), drill.timeline
    if isinstance(entry.heal, str) or replace(entry, at_s=usual.timeline[0].at_s) != usual.timeline[0]:
        return drill  # the user has chosen another fault
    # The cluster file's outage_s may be the user's RTO, which does not make the operator faster.
    heal_s = LIVENESS_S + max(outage_s, _outage_s({}))
    duration_s = drill.duration_s
    if "duration" in drill.shipped_keys:
        duration_s += heal_s - entry.heal
    if duration_s <= entry.at_s + heal_s:
        raise UnavailableError(
            f"{PARTITION} would end before CloudNativePG fails over, which can take {heal_s:g} s",
            hint=f"set duration to more than {entry.at_s + heal_s:g}s, or choose another timeline.0.heal",
        )
    LOG.warning(
        "note: the partition lasts %g s, because CloudNativePG can take that long to fail over", heal_s
    )
    return replace(drill, timeline=(replace(entry, heal=heal_s),), duration_s=duration_s)

"""Adapts the built-in drills, which were written for labs, to Kubernetes. A value that the user has set is kept."""

from __future__ import annotations

import logging
from collections.abc import Collection
from dataclasses import replace
from typing import Final

from outlast._internal.base.config import ClientsSpec, DrillSpec, load_drill
from outlast._internal.base.errors import UnavailableError
from outlast._internal.deployment.operators.cloudnative_timing import FailoverTimes

LOG: Final = logging.getLogger("outlast.plugins.kubernetes")

RATE_PER_S_MAX: Final = 40.0
"""The cap on a built-in drill's write rate on Kubernetes.

Each write costs about 1.5 ms of CPU in kubectl, the API server and a kubelet.
"""
CLIENTS_MAX: Final = 4
"""The cap on a built-in drill's number of clients on Kubernetes.

Each client repeats its TLS login throughout an outage, so more clients mean more load on the relay.
"""
PARTITION: Final = "primary-partition"


def lightened(drill: DrillSpec, shipped_keys: Collection[str]) -> DrillSpec:
    """Return the drill with its built-in rate and number of clients capped for Kubernetes.

    The clients connect through kubectl and a relay pod, which can carry only a light load.

    Args:
        shipped_keys: The keys that still had their built-in values when the drill was loaded. They are passed
            separately because a modified copy of a drill does not keep them.
    """
    if (usual := drill.workload.get("append")) is None:
        return drill
    load, changes = usual, []
    if "workload.append.rate" in shipped_keys and (usual.rate_per_s or 0) > RATE_PER_S_MAX:
        load = replace(load, rate_per_s=RATE_PER_S_MAX)
        changes.append(f"{RATE_PER_S_MAX:g} writes per second instead of {usual.rate_per_s:g}")
    if "workload.append.clients" in shipped_keys and usual.clients.follow > CLIENTS_MAX:
        # This also drops the drill's pinned clients (one for each node). On Kubernetes, Outlast keeps a session on
        # each pod anyway, at a rate that does not flood the standbys' logs.
        load = replace(load, clients=ClientsSpec(follow=CLIENTS_MAX))
        changes.append(f"{CLIENTS_MAX} clients instead of {usual.clients.follow}")
    if not changes:
        return drill
    LOG.warning("note: through the relay, the drill uses %s", ", and ".join(changes))
    return replace(drill, workload={**drill.workload, "append": load})


def lengthened(drill: DrillSpec, outage_s: float) -> DrillSpec:
    """Lengthen the built-in primary-partition drill, so that CloudNativePG has time to fence the primary.

    Fencing is slow. The isolated primary runs until its liveness probe fails. The kubelet then starts a smart
    shutdown, which waits for the open sessions.

    Any other drill is returned unchanged. Raises UnavailableError if the user's duration is too short.
    """
    if drill.name != PARTITION or len(drill.timeline) != 1 or "timeline.0.heal" not in drill.shipped_keys:
        return drill
    usual, (entry,) = load_drill(PARTITION), drill.timeline
    if isinstance(entry.heal, str) or replace(entry, at_s=usual.timeline[0].at_s) != usual.timeline[0]:
        return drill  # the user has chosen another fault
    # Allow at least the downtime that CloudNativePG's default timeouts imply. The `outage_s` from the cluster file
    # may be shorter, because the user may have set it to their recovery time objective.
    defaults = FailoverTimes()
    heal_s = defaults.liveness_s + max(outage_s, float(defaults.longest_s))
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

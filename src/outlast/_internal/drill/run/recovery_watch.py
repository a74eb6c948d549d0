"""Decides when a drill with ``until: recovered`` has recovered, so that its workload can end.

This affects only when the workload ends. The wait for a healthy cluster, the final read and every check still
follow.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.polling import poll_interval_s
from outlast._internal.base.units import NS_PER_S
from outlast._internal.lab.clusters.observation import Observer
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.hooks import FailsBack
from outlast._internal.results.checkers.availability.rejoin import back_in_service
from outlast._internal.results.history.history import FaultRecord, NodeObservation

STEADY_NS: Final = NS_PER_S
"""How long every node must keep its role before the cluster can count as recovered, in nanoseconds."""
POLL_S: Final = 0.1
VIEW_POLL_S: Final = 0.25


class RecoveryWatch:
    """Detects when a cluster under load has recovered from the last step of a drill's timeline.

    Args:
        cluster: The cluster under test.
        observer: The observer of that cluster, which must be running.
        last_acks: Returns the time of each worker's last acknowledgement, in monotonic ns.
    """

    def __init__(
        self, cluster: Cluster, observer: Observer, last_acks: Callable[[], Mapping[str, int]]
    ) -> None:
        self._cluster = cluster
        self._observer = observer
        self._last_acks = last_acks
        self.recovered = False
        self.missing = "the timeline had not finished"
        """Why the cluster did not count as recovered at the last probe."""

    async def wait(self, faults: Sequence[FaultRecord]) -> None:
        """Return when the cluster has recovered. The caller must apply a timeout."""
        self._observer.look_closely()
        healthy_ns: int | None = None
        # Also wait for a failback: the user's own proxy or virtual IP may still move clients back to the node
        # that has just returned.
        failback_ns = self._cluster.failback_s * NS_PER_S if isinstance(self._cluster, FailsBack) else 0
        while True:
            pause_s = POLL_S
            if missing := unsettled(
                faults, self._observer.observations, self._cluster.model.outage_s, now_ns()
            ):
                healthy_ns = None
            elif healthy_ns is None:
                # Run the full health check only after the background probes show recovery, because it logs in to
                # every server.
                missing, pause_s = (await self._cluster.view()).missing, VIEW_POLL_S
                if not missing:
                    healthy_ns, missing, pause_s = (
                        now_ns(),
                        "operations were still failing",
                        POLL_S,
                    )
            elif now_ns() < healthy_ns + failback_ns:
                missing = "a proxy or a virtual IP could still move clients back"
            elif min(self._last_acks().values(), default=0) > healthy_ns + failback_ns:
                self.recovered, self.missing = True, ""
                return
            else:
                missing = "operations were still failing"
            self.missing = missing or self.missing
            await asyncio.sleep(poll_interval_s(pause_s))


def unsettled(
    faults: Sequence[FaultRecord], observations: Sequence[NodeObservation], reaction_s: float, at_ns: int
) -> str:
    """Return why the observations up to ``at_ns`` do not show recovery from the faults, or "" if they do.

    Args:
        reaction_s: How long the system may take to fail over. A cluster that has not failed over since the
            last fault is watched for this long, because it may look healthy only until its manager reacts.
    """
    healed = [fault.healed_ns for fault in faults if fault.healed_ns is not None]
    if not healed or len(healed) < len(faults):
        return "a fault was not healed"
    of_nodes = [seen for seen in observations if seen.source == "node"]
    since_ns = max(*healed, _last_change_ns(of_nodes))
    if at_ns < since_ns + STEADY_NS:
        return "a fault had just been healed, or a node had just changed its role"
    # Include observations from just before since_ns, because they show the primary's WAL position, which the other
    # nodes must catch up with.
    recent = [
        seen for seen in observations if seen.at_ns >= since_ns - STEADY_NS or seen.source == "balancer"
    ]
    back = {
        node: back_in_service(recent, node, since_ns)
        for node in {seen.node for seen in of_nodes if seen.role}
    }
    if not back:
        return "no node was observed"
    if absent := sorted(node for node, back_ns in back.items() if back_ns is None):
        return f"{', '.join(absent)} had not rejoined"
    started_ns = max(fault.started_ns for fault in faults)
    if at_ns < started_ns + reaction_s * NS_PER_S and not _failed_over(of_nodes, started_ns):
        return f"the cluster may take {reaction_s:g} s to react to the last fault"
    return ""


def _last_change_ns(observations: Sequence[NodeObservation]) -> int:
    """Return the last time at which a node's role or timeline changed, or 0 if none did."""
    last: dict[str, tuple[str, int]] = {}
    changed_ns = 0
    for seen in observations:
        state = (seen.role, seen.timeline)
        if last.get(seen.node, state) != state:
            changed_ns = max(changed_ns, seen.at_ns)
        last[seen.node] = state
    return changed_ns


def _failed_over(observations: Sequence[NodeObservation], since_ns: int) -> bool:
    """Return whether the latest primary is a different node from the latest primary before ``since_ns``."""
    primaries = sorted(
        (seen for seen in observations if seen.role == "primary"),
        key=lambda seen: (seen.timeline, seen.at_ns),
    )
    before = [seen for seen in primaries if seen.at_ns < since_ns]
    return bool(before) and before[-1].node != primaries[-1].node

"""Finds the promotions of nodes that had missed an earlier failover."""

from __future__ import annotations

from typing import NamedTuple

from outlast.history.history import History


class StalePromotion(NamedTuple):
    """The promotion of a node that had never been on the cluster's newest timeline.

    Attributes:
        at_ns: When a probe first saw the node as a primary.
        reached: The newest timeline that the node had been on until then.
    """

    node: str
    at_ns: int
    reached: int


def stale_promotions(history: History) -> list[StalePromotion]:
    """Return the stale promotions that the probes saw, in time order.

    The result is empty if several nodes began the run as primaries, as in a sharded cluster. Their timelines are
    unrelated and cannot be compared.
    """
    probes = [seen for seen in history.observations if seen.source == "node" and seen.timeline]
    first_roles = {seen.node: seen.role for seen in sorted(probes, key=lambda seen: -seen.at_ns)}
    if list(first_roles.values()).count("primary") > 1:
        return []
    promotions = []
    reached: dict[str, int] = {}
    newest = 0
    for seen in sorted(probes, key=lambda seen: seen.at_ns):
        before = reached.get(seen.node, seen.timeline)
        if seen.role == "primary":
            if before < min(seen.timeline, newest):
                promotions.append(StalePromotion(seen.node, seen.at_ns, before))
            newest = max(newest, seen.timeline)
        reached[seen.node] = max(before, seen.timeline)
    return promotions

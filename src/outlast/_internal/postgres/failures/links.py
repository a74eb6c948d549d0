"""Network failures that leave every host running: a single cut link, and flapping links."""

from __future__ import annotations

import math
from dataclasses import replace
from typing import Final

from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.postgres.failures.catalog import ClusterCatalog
from outlast._internal.postgres.failures.sequences import sequence
from outlast._internal.postgres.failures.steps import START_S, WATCH_S, step

_UP_S: Final = 3
"""The seconds between two network cuts. It is short, so that the cluster has not recovered from the first cut."""
_PROMOTION_S: Final = 2
"""Roughly how long a cluster manager needs to choose a standby after it has given up on the primary."""
_VRRP_CUTS: Final = (4.25, 4.5, 4.75, 5)
"""The length of each network cut, in VRRP advert intervals.

A backup host takes over the virtual IP within four intervals. Each cut ends at a different point of the fifth
interval.
"""


def standby_link_cut(catalog: ClusterCatalog, name: str, title: str) -> FailureMode:
    """Return a failure that cuts one standby's replication link. The standby still reaches everything else."""
    is_awaited = catalog.mode.waits and not catalog.mode.is_quorum
    standby = "sync-standby" if is_awaited else catalog.candidates()[-1]
    primary = catalog.spec.primary().name
    cut = step("net_partition", standby, catalog.takeover_s(), kind="replication-only", peers=primary)
    awaits_cut_link = catalog.mode.waits and catalog.standby_loss_stalls()
    return replace(
        catalog.survived(name, title, cut, pinned=True),
        needs_manual_recovery=catalog.blocked_commits(),
        extra_outage_s=catalog.sender_timeout_s() if awaits_cut_link else 0,
    )


def dcs_link_cut(catalog: ClusterCatalog, name: str, title: str) -> FailureMode:
    """Return a failure that cuts the primary off from the DCS.

    The cluster manager may either keep the primary or replace it. Both outcomes are accepted.
    """
    cut = step("net_partition", "primary", catalog.takeover_s(), kind="dcs-only")
    duration_s = START_S + catalog.takeover_s() + WATCH_S
    return catalog.failure(name, title, [cut], duration_s, {}, pinned=True, until="recovered")


def flaps_around_timeouts(catalog: ClusterCatalog, name: str, title: str) -> FailureMode:
    """Return a series of partitions of the primary, each timed to heal around one of the manager's decisions."""
    steps = []
    at_s: float = START_S
    for length_s in _flap_lengths_s(catalog):
        steps.append(step("net_partition", catalog.spec.primary().name, length_s, at_s))
        at_s += length_s + _UP_S
    return sequence(catalog, name, title, steps)


def _flap_lengths_s(catalog: ClusterCatalog) -> tuple[float, ...]:
    # The three cuts heal at different times: before the primary steps down, while it steps down, and as its leader
    # key in the DCS expires.
    if catalog.loop_s:
        tolerated_s = catalog.tolerated_s()
        return tolerated_s / 2, tolerated_s + catalog.loop_s, catalog.circumstances.lease_s
    # The cuts heal while the manager retries, just before it gives up, and while it promotes a standby.
    tolerated_s, detected_s = catalog.stall_range_s()
    return max(1, tolerated_s / 2), max(1, tolerated_s), detected_s + _PROMOTION_S


def virtual_address_flaps(catalog: ClusterCatalog, name: str, title: str) -> FailureMode:
    """Return a failure that partitions one keepalived host several times.

    When a partition heals, two hosts hold the virtual IP, and one of them must release it. The order of their
    adverts decides whether the clients end up at the host that keeps the address.

    A partition of any keepalived host creates two holders. This failure avoids the primary's host, because the
    cluster manager there might not tolerate the partition.
    """
    advert_s = catalog.circumstances.advert_s
    host = next(host for host in catalog.circumstances.vrrp_hosts if host != catalog.spec.primary().name)
    # TCP doubles its wait after each retransmission, so a connection can stall for twice as long as the cut.
    limit_s = 2 * max(_VRRP_CUTS) * advert_s + 4
    period_s = math.ceil((limit_s + 2) / advert_s) * advert_s
    steps = [
        step("net_partition", host, adverts * advert_s, START_S + number * period_s)
        for number, adverts in enumerate(_VRRP_CUTS)
    ]
    checks = {"leader_changes": 0, "outage_s": limit_s}
    failure = catalog.failure(name, title, list(steps), START_S + len(steps) * period_s, checks)
    return replace(failure, tolerated=True, is_brief=True)

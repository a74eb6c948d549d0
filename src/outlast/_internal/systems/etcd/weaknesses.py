"""The known weaknesses that drills find in etcd. docs/concepts/track-record.md explains each one."""

from __future__ import annotations

import re
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.interfaces.programs import printed_by
from outlast._internal.lab.interfaces.weaknesses import Expected, Weakness
from outlast._internal.systems.etcd.member import etcd_of
from outlast._internal.systems.etcd.section import ETCD, chosen_etcd


def _acknowledges_before_syncing(spec: ClusterSpec) -> bool:
    """Return whether the cluster's etcd is known to lack the fix of etcd#14370.

    The etcd that ``etcd=machine`` selects is the drill's control, so it is never expected to lose data.
    """
    if "etcd" not in spec.bin and chosen_etcd(ETCD.of(spec)) == "machine":
        return False
    try:
        printed = printed_by(etcd_of(spec), "--version")
    except UnavailableError:
        return False
    found = re.search(r"etcd Version: (\d+)\.(\d+)\.(\d+)", printed)
    if found is None:
        return False
    version = tuple(map(int, found.groups()))
    return version < (3, 4, 21) or (3, 5, 0) <= version < (3, 5, 5)


WEAKNESSES: Final = (
    Weakness(
        "lone-member-power-loss",
        Expected(
            ("lost_writes", "log_order"),
            "a single-member etcd older than 3.4.21 or 3.5.5 acknowledges writes before syncing its WAL to disk",
            must=True,
        ),
        _acknowledges_before_syncing,
    ),
)

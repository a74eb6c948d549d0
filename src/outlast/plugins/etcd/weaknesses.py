"""The known weaknesses that drills find in etcd. docs/concepts/track-record.md explains each one."""

from __future__ import annotations

from typing import Final

from outlast.plugins.etcd.section import ETCD, chosen_etcd
from outlast.systems.weaknesses import Expected, Weakness

WEAKNESSES: Final = (
    Weakness(
        "lone-member-power-loss",
        Expected(
            ("lost_writes", "log_order"),
            "a single-member etcd 3.5.1 cluster acknowledges writes before syncing its WAL to disk",
            must=True,
        ),
        lambda spec: chosen_etcd(ETCD.of(spec)) != "machine",
    ),
)

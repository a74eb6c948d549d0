"""What drills are expected to find on Patroni. docs/track-record.md explains each weakness."""

from __future__ import annotations

from typing import Final

from outlast.plugins.postgres.weaknesses import SERVER_WEAKNESSES
from outlast.systems.weaknesses import Expected, Weakness

WEAKNESSES: Final = (
    *SERVER_WEAKNESSES,
    Weakness(
        "manager-kill",
        Expected(
            ("split_brain", "lost_writes", "replicas_equal", "outage"),
            "without a watchdog nothing stops a PostgreSQL whose Patroni has died from taking writes",
        ),
        lambda spec: not spec.watchdog,
    ),
    Weakness(
        "quorum-orphan",
        Expected(
            ("lost_writes", "split_brain", "replicas_equal", "outage", "recovery"),
            "a standby that is cut off from etcd lets another be promoted, yet confirms the old primary's commits",
            must=True,
        ),
        lambda spec: not spec.watchdog,
    ),
    Weakness(
        "quorum-switchover",
        Expected(
            ("outage", "fault_effects", "leader_changes"),
            "the primary steps down although no standby can collect a quorum of votes",
            must=True,
        ),
        lambda spec: spec.sync == "quorum",
    ),
)

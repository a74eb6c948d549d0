"""What drills are expected to find on Patroni. See also docs/concepts/track-record.md."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.interfaces.weaknesses import Expected, Weakness
from outlast._internal.postgres.weaknesses import SERVER_WEAKNESSES
from outlast._internal.systems.patroni.features import QUORUM_CATCHES_UP, require


def _trusts_a_stale_quorum(spec: ClusterSpec) -> bool:
    try:
        require(spec, QUORUM_CATCHES_UP)
    except UnavailableError:
        return spec.sync == "quorum"
    return False


WEAKNESSES: Final = (
    *SERVER_WEAKNESSES,
    Weakness(
        "manager-kill",
        Expected(
            ("split_brain", "lost_writes", "replicas_equal", "outage"),
            "without a watchdog, PostgreSQL keeps accepting writes after Patroni dies",
        ),
        lambda spec: not spec.watchdog,
    ),
    Weakness(
        "quorum-orphan",
        Expected(
            ("lost_writes", "split_brain", "replicas_equal", "outage", "recovery"),
            "a standby that is partitioned from etcd lets another standby be promoted, but keeps acknowledging the "
            "old primary's commits",
        ),
        lambda spec: not spec.watchdog,
    ),
    Weakness(
        "quorum-switchover",
        Expected(
            ("outage", "fault_effects", "leader_changes"),
            "the primary steps down even though no standby can get enough votes to be promoted",
            must=True,
        ),
        lambda spec: spec.sync == "quorum",
    ),
    Weakness(
        "quorum-stale-standby",
        Expected(
            ("lost_writes",),
            "Patroni shrinks the synchronous quorum to a single standby that has not caught up",
            must=True,
        ),
        _trusts_a_stale_quorum,
    ),
    Weakness(
        "quorum-second-failover",
        Expected(
            ("lost_writes", "split_brain", "replicas_equal", "recovery"),
            "a new primary accepts commits before the synchronous state in etcd lists it as the leader",
        ),
        lambda spec: spec.sync == "quorum",
    ),
    Weakness(
        "stale-primary-returns",
        Expected(
            ("lost_writes", "split_brain"),
            "a former primary with an outdated view of etcd recreates the leader key without checking its timeline",
        ),
    ),
    Weakness(
        "primary-wakes-without-etcd",
        Expected(
            ("split_brain", "lost_writes"),
            "a former primary accepts writes until Patroni's connection to etcd times out",
            must=True,
        ),
        lambda spec: not spec.watchdog,
    ),
    Weakness(
        "failover-to-stale-standby",
        Expected(("lost_writes",), "a manual failover can promote a standby that is missing commits"),
    ),
    Weakness(
        "duplicate-timeline",
        Expected(
            ("replicas_equal", "recovery", "split_brain"),
            "two promotions use the same timeline ID, so Patroni does not run pg_rewind",
        ),
    ),
    Weakness(
        "sync-standby-stalls",
        Expected(("outage",), "an unreachable synchronous standby is replaced only after wal_sender_timeout"),
        lambda spec: spec.sync != "off",
    ),
    Weakness(
        "restart-waits-for-standby",
        Expected(("outage",), "the primary's shutdown waits for a standby that it cannot reach"),
    ),
    Weakness(
        "primary-hangs-in-shutdown",
        Expected(
            ("outage", "fault_effects", "leader_changes"),
            "Patroni keeps renewing the leader key while a PostgreSQL restart hangs",
        ),
    ),
    Weakness(
        "no-sync-standby-left",
        Expected(("outage",), "Patroni promotes only synchronous standbys, and none is available"),
        lambda spec: spec.sync != "off",
    ),
)

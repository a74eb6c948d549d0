"""Suite ``cdc``: its drills, and the ways in which a change stream goes wrong without an error. See docs/cdc.md."""

from __future__ import annotations

from typing import Final

from outlast.experiments.suites.expected import Case, Expected

TITLE: Final = "A consumer of logical replication gets every change when the primary moves"

_CUT_THEN_POWER_OFF: Final = (
    "timeline=[{at: 4s, fault: net_partition, on: primary, heal: 4s, params: {kind: replication-only}},"
    " {at: 6s, fault: host_power_off, on: primary, heal: after_failover}]"
)
_NOT_HELD_BACK: Final = 'postgresql.parameters.synchronized_standby_slots=""'


def _found(why: str, *anomalies: str) -> Expected:
    return Expected(("change_stream",), why, must=True, anomalies=anomalies)


CASES: Final = (
    Case(
        "cdc-slot-not-kept",
        "Without a permanent slot, the consumer misses rows after a failover",
        "cdc-failover",
        "patroni",
        ("patroni.slots={}",),
        _found("a new slot begins at the end of the WAL", "missed", "phantom"),
    ),
    Case(
        "cdc-without-offsets",
        "A consumer that relies on its slot gets rows twice after a failover",
        "cdc-failover",
        "patroni",
        ("workload.cdc.offsets=0",),
        _found("the standby's copy of a slot lags behind the primary's", "duplicated", "phantom"),
    ),
    Case(
        "cdc-ahead-of-standby",
        "The consumer gets rows that no standby has, and the failover discards them",
        "cdc-failover",
        "patroni",
        (_CUT_THEN_POWER_OFF, "checks.outage_s=30"),
        _found("logical decoding does not wait for synchronous standbys", "phantom", "missed"),
    ),
    Case(
        "cdc-subscriber-slot-not-kept",
        "Without a permanent slot, a subscriber misses rows when the primary restarts or moves",
        "cdc-subscriber",
        "patroni",
        ("patroni.slots={}",),
        _found("a new slot begins at the end of the WAL", "missed"),
    ),
    Case(
        "cdc-failover-slot-not-synced",
        "A failover slot that no standby has copied is lost with the primary",
        "cdc-failover-slot",
        "patroni",
        ("postgresql.parameters.sync_replication_slots=false",),
        _found("a new slot begins at the end of the WAL", "missed"),
    ),
    Case(
        "cdc-failover-slot-not-held-back",
        "Without synchronized_standby_slots, a subscriber keeps rows that the failover discards",
        "cdc-failover-slot",
        "patroni",
        (_NOT_HELD_BACK,),
        _found("logical decoding does not wait for synchronous standbys", "phantom", "missed"),
    ),
    Case(
        "cdc-origin-ahead",
        "A subscriber whose origin is ahead of the new primary skips that one's first commits",
        "cdc-failover-slot",
        "patroni",
        (_NOT_HELD_BACK, "sync=off"),
        Expected(
            ("change_stream", "lost_writes"),
            "the origin is a position on the old timeline, which the new one uses again for other commits",
            must=True,
        ),
    ),
)

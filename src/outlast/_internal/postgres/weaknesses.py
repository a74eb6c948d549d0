"""The known weaknesses that drills find in PostgreSQL under any manager. See docs/concepts/track-record.md."""

from __future__ import annotations

from typing import Final

from outlast._internal.lab.interfaces.weaknesses import Expected, Weakness

LONG_FORK: Final = ("long-fork", "G-nonadjacent", "G-nonadjacent-realtime", "G-single-realtime")
"""The anomaly names under which the checkers report a long fork (two writes seen in opposite orders)."""

SERVER_WEAKNESSES: Final = (
    Weakness(
        "long-fork",
        Expected(
            ("long_fork", "rw_register"),
            "a primary and its standbys can make two writes visible in opposite orders: standbys apply commits in "
            "WAL order, while the primary makes them visible in the order in which they are removed from its list "
            "of running transactions",
            anomalies=LONG_FORK,
        ),
    ),
    Weakness(
        "sync-wait-cancelled",
        Expected(
            (),
            "if the wait for a synchronous standby is cancelled, the commit succeeds with a warning and can be lost "
            "in a failover",
            must=True,
            told="local",
        ),
        lambda spec: spec.sync != "off",
    ),
    Weakness(
        "archive-gap",
        Expected(
            ("restorable",),
            "recovery cannot continue past a missing WAL segment, and only a test restore reveals the gap",
            must=True,
        ),
    ),
    Weakness(
        "primary-partition",
        Expected(
            ("lost_writes", "split_brain"),
            "without synchronous replication, an isolated primary commits writes that are lost in the failover",
        ),
        lambda spec: spec.sync == "off",
    ),
)

"""What drills are expected to find on PostgreSQL servers under any manager. See docs/track-record.md."""

from __future__ import annotations

from typing import Final

from outlast.systems.weaknesses import Expected, Weakness

LONG_FORK: Final = ("long-fork", "G-nonadjacent", "G-nonadjacent-realtime", "G-single-realtime")
"""What a long fork is called by the checkers that see it."""

SERVER_WEAKNESSES: Final = (
    Weakness(
        "long-fork",
        Expected(
            ("long_fork", "rw_register"),
            "a primary and its standbys may show two writes in opposite orders: a standby shows them in the order of "
            "their commit records, the primary in the order in which they leave the list of running transactions",
            anomalies=LONG_FORK,
        ),
    ),
    Weakness(
        "sync-wait-cancelled",
        Expected(
            (),
            "a commit whose wait for its standby was cancelled is reported as done, with a warning, and may be lost",
            must=True,
            told="local",
        ),
        lambda spec: spec.sync != "off",
    ),
    Weakness(
        "archive-gap",
        Expected(
            ("restorable",),
            "an archive that lacks one segment cannot be restored past it, and nothing but a restore tells",
            must=True,
        ),
    ),
    Weakness(
        "primary-partition",
        Expected(
            ("lost_writes", "split_brain"),
            "without synchronous replication a primary that is cut off acknowledges writes that are lost",
        ),
        lambda spec: spec.sync == "off",
    ),
)

"""Suite ``watchdog``: each drill passes, and fails with one setting changed. See docs/pgpool.md."""

from __future__ import annotations

from typing import Final

from outlast.experiments.suites.expected import Case, Expected

TITLE: Final = "Three Pgpool-II keep their virtual address and fail over only with a quorum"
SYSTEM: Final = "pgpool-watchdog"

_TWO: Final = "services=[{name: pgpool-1, kind: pgpool}, {name: pgpool-2, kind: pgpool}]"

CASES: Final = (
    Case(
        "watchdog-leader-power-off-control",
        "The same with Pgpool-II's default wd_heartbeat_deadtime",
        "watchdog-leader-power-off",
        SYSTEM,
        ("pgpool.wd_heartbeat_deadtime=30",),
        Expected(("outage",), "nobody takes the address while its holder is not known to be dead", must=True),
    ),
    Case(
        "watchdog-leader-cut-off-control",
        "The same with failover_when_quorum_exists off",
        "watchdog-leader-cut-off",
        SYSTEM,
        ("pgpool.failover_when_quorum_exists=off", "recovery=15s"),
        Expected(
            (
                "promotions",
                "outage",
                "lost_writes",
                "split_brain",
                "replicas_equal",
                "recovery",
                "final_read",
            ),
            "the balancer that is cut off promotes a standby beside a healthy primary",
            must=True,
        ),
    ),
    Case(
        "watchdog-primary-lost-control",
        "The same with two balancers",
        "watchdog-primary-lost",
        SYSTEM,
        (_TWO,),
        Expected(("outage", "leader_changes"), "one of two is no quorum, so nobody fails over", must=True),
    ),
)

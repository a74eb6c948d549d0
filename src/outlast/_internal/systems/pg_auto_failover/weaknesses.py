"""The known weaknesses that drills find in pg_auto_failover."""

from __future__ import annotations

from typing import Final

from outlast._internal.lab.interfaces.weaknesses import Expected, Weakness
from outlast._internal.postgres.weaknesses import SERVER_WEAKNESSES

WEAKNESSES: Final = (
    *SERVER_WEAKNESSES,
    Weakness(
        "failover-from-wait-primary",
        Expected(
            ("lost_writes",), "the monitor replaces a primary whose commits waited for no standby", must=True
        ),
        lambda spec: spec.sync in ("off", "on"),
    ),
    Weakness(
        "load-through-failover",
        Expected(
            ("availability", "outage"),
            "the monitor detects a stopped primary only by timeouts, so writes pause for 5 to 8 s of the 40 s run",
        ),
    ),
)

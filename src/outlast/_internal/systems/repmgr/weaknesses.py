"""The known weaknesses that drills find in repmgr."""

from __future__ import annotations

from typing import Final

from outlast.plugins.postgres import sdk as pg
from outlast.sdk import Expected, Weakness

WEAKNESSES: Final = (
    *pg.PostgresSystem.weaknesses,
    Weakness(
        "candidate-behind",
        Expected(
            ("by_priority",),
            "repmgr promotes the standby with the most WAL, and uses priority only to break ties",
        ),
    ),
)

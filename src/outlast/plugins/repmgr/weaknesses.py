"""What drills are expected to find on repmgr. docs/concepts/track-record.md explains each weakness."""

from __future__ import annotations

from typing import Final

from outlast.plugins.postgres.weaknesses import SERVER_WEAKNESSES
from outlast.systems.weaknesses import Expected, Weakness

WEAKNESSES: Final = (
    *SERVER_WEAKNESSES,
    Weakness(
        "candidate-behind",
        Expected(
            ("by_priority",),
            "repmgr promotes the standby with the most WAL, and uses priority only to break ties",
        ),
    ),
)

"""Suite ``upgrades``: its drills, and the way back. See docs/upgrades.md."""

from __future__ import annotations

from typing import Final

from outlast.experiments.suites.expected import Case

TITLE: Final = "PostgreSQL and Patroni are upgraded under load, and nothing is lost"

CASES: Final = (
    Case(
        "major-upgrade-rolled-back",
        "After pg_upgrade the cluster goes back to its old data",
        "major-upgrade",
        "patroni",
        ("timeline.0.params.roll_back=true",),
    ),
    Case(
        "major-upgrade-logical-rolled-back",
        "After the new version has taken writes, the old one takes over again with all of them",
        "major-upgrade-logical",
        "patroni",
        ("timeline.0.params.roll_back=true", "checks.leader_changes=2", "duration=110s"),
    ),
)

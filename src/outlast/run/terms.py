"""What the checkers of a drill are held to, and which operations they judge."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from outlast.config import DrillSpec
from outlast.config.limits import LIMITS, Limit

CONSISTENCY: Final[Mapping[str, str]] = {
    "read-committed": "read-committed",
    "repeatable-read": "snapshot-isolation",
    "serializable": "serializable",
}
"""What PostgreSQL promises at each isolation level. Source: its manual, "Transaction Isolation": its repeatable read
is snapshot isolation, its serializable adds the detection of dangerous structures (Ports, Grittner, VLDB 2012)."""


@dataclass(frozen=True, slots=True)
class Terms:
    """What the checkers of a drill on one cluster are held to.

    model_outage_s: the outage that the system's own model allows, seconds. planned: injections in the drill's plan.
    priorities: for promotion, by node. relink_s: see Rejoin. workload: whose ops are judged, "" for the drill's checks.
    """

    drill: DrillSpec
    model_outage_s: float
    planned: int
    priorities: Mapping[str, int]
    relink_s: float = 0.0
    workload: str = ""

    def limit(self, name: str) -> Limit | None:
        """Return the limit that the drill states, else the default; None where there is neither."""
        return self.drill.checks.get(name, LIMITS[name].default)

    def number(self, name: str) -> float:
        """Return a limit that is a number."""
        limit = self.limit(name)
        assert limit is not None, f"{name} has no default"
        return float(limit)

    def count(self, name: str) -> int:
        """Return a limit that is a whole number."""
        return int(self.number(name))

    def outage_s(self) -> float:
        """Return the outage that is allowed, seconds: the drill's limit, else the model's."""
        return float(self.drill.checks.get("outage_s", self.model_outage_s))

    @property
    def consistency(self) -> str:
        """What transactions at the drill's isolation level are promised."""
        return CONSISTENCY[self.drill.level]

    @property
    def deletes_rows(self) -> bool:
        """Whether the drill deletes rows on purpose and restores them: what is left says nothing about the cluster."""
        mistakes = ("mistake" in (entry.action, entry.fault) for entry in self.drill.timeline)
        return bool(self.limit("restorable")) and any(mistakes)

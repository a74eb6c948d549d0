"""What a manager reports about which nodes it could promote."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Protocol, runtime_checkable

from outlast.plugins.attached.spec import AttachedNode


@dataclass(slots=True)
class Eligibility:
    """The attached nodes that a manager would not promote now.

    Attributes:
        barred: Those that are configured never to be promoted.
        absent: Those that it does not list as members.
        asynchronous: Those that it does not list as synchronous standbys, if it promotes no others.
        settle_s: How long it can take to list a standby that has just begun to stream.
    """

    barred: set[str] = field(default_factory=set)
    absent: set[str] = field(default_factory=set)
    asynchronous: set[str] = field(default_factory=set)
    settle_s: float = 0.0


@runtime_checkable
class ReportsEligibility(Protocol):
    """A manager that does not promote every streaming standby."""

    async def eligibility(self, nodes: Sequence[AttachedNode]) -> Eligibility:
        """Return its view of the nodes. Raises OSError or psycopg.Error when it does not answer."""
        ...

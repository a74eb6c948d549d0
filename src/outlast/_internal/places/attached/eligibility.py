"""What a manager reports about the nodes that it would promote."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol, runtime_checkable

from outlast._internal.places.attached.spec import AttachedNode


@dataclass(slots=True)
class Eligibility:
    """A cluster manager's report on which nodes it would not promote now, and why.

    Attributes:
        barred: The nodes that are configured never to be promoted.
        absent: The nodes that the manager does not list as members.
        asynchronous: The nodes that are not synchronous standbys, if the manager promotes only those.
        settle_s: How long the manager can take to list a standby that has just begun to stream.
        barred_by: For each node in ``barred``, the setting that prevents its promotion, if known. An example is
            "its tag nofailover".
        watchdog_failed: The nodes that require a watchdog but report that they cannot use it.
        silent: For each node whose own API did not answer, the error. Such a node may still be promoted.
        lists_others: Whether the manager has members besides the nodes that it was asked about. Only Patroni sets it.
        in_maintenance: The nodes that an operator has taken out of use. They count as down, even if they stream.
        copied_slots: The slots that the manager copies to the standbys, or None if it has no such feature.
        ignored_slots: Patroni's ``ignore_slots``, which describes the other slots that it does not drop.
    """

    barred: set[str] = field(default_factory=set)
    absent: set[str] = field(default_factory=set)
    asynchronous: set[str] = field(default_factory=set)
    settle_s: float = 0.0
    barred_by: dict[str, str] = field(default_factory=dict)
    watchdog_failed: set[str] = field(default_factory=set)
    silent: dict[str, str] = field(default_factory=dict)
    lists_others: bool = False
    in_maintenance: set[str] = field(default_factory=set)
    copied_slots: frozenset[str] | None = None
    ignored_slots: Sequence[Mapping[str, object]] = ()


@runtime_checkable
class ReportsEligibility(Protocol):
    """The interface of a cluster manager that can report which standbys it would refuse to promote."""

    async def eligibility(self, nodes: Sequence[AttachedNode]) -> Eligibility:
        """Return which nodes the manager would not promote. Raises OSError or psycopg.Error if it is unreachable."""
        ...

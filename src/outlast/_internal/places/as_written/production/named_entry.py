"""Describes a port, a database or a login that the user's files offer to clients."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass, field

from outlast._internal.results.history.features import FeatureKind, feature_name


@dataclass(frozen=True, slots=True)
class NamedEntry:
    """A way in which clients connect. ``ClientEntry`` explains ``hosts`` and ``standbys_min``.

    Attributes:
        subject: ``HOST:PORT``, or the name of the database or the role.
        options: The connection options that differ from the workload's.
        writes: Whether the entry must lead to the primary.
        drops_primary_s: How long a promoted standby may still get this entry's reads, or 0 if it may keep them.
        is_open: Whether the files let every client through to a server, so that the lab cannot explain a dead port.
        suspects: The hosts whose files disagree with the others' about this entry.
        obstacle: Why a lab cannot test the entry, or "".
        lab_limit: What the lab lacks that the entry may need, or "". It is tried, but excused if it never works.
    """

    kind: FeatureKind
    subject: str
    options: Mapping[str, str] = field(default_factory=dict)
    writes: bool = True
    hosts: Sequence[str] = ()
    standbys_min: int = 0
    drops_primary_s: float = 0
    is_open: bool = False
    suspects: Sequence[str] = ()
    obstacle: str = ""
    lab_limit: str = ""

    @property
    def name(self) -> str:
        """The name of the entry's feature, such as "the read port db-vip:5001"."""
        return feature_name(self.kind, self.subject)


def dissenters(values: Mapping[str, Hashable]) -> list[str]:
    """Given a value for each host, return the hosts whose value is not the majority's."""
    counts = Counter(values.values())
    return [host for host, value in values.items() if 2 * counts[value] <= len(values)]

"""Known weaknesses of a system: what a drill is expected to find on it.

A drill that finds one fails when it is run alone. In a suite it passes, and the report says what was found.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from outlast.config.cluster import ClusterSpec


@dataclass(frozen=True, slots=True)
class Expected:
    """The failure that a drill is expected to find.

    Attributes:
        checks: The checks that are expected to fail. At least one of them fails, and no other check may.
        why: The weakness, in one sentence.
        must: Whether the suite fails if the drill does not find the weakness.
        anomalies: If this is not empty, a finding with any other anomaly is unexpected.
        told: For a weakness that fails no check, the outcome that some operations must have.
    """

    checks: tuple[str, ...]
    why: str
    must: bool = False
    anomalies: tuple[str, ...] = ()
    told: str = ""


@dataclass(frozen=True, slots=True)
class Weakness:
    """The failure that a drill is expected to find on a system's clusters for which ``when`` returns True."""

    drill: str
    expected: Expected
    when: Callable[[ClusterSpec], bool] = lambda _spec: True

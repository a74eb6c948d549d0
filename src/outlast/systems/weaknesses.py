"""Known weaknesses of a system: what a drill is expected to find on it.

A drill that finds one fails when it is run alone. In a suite it passes, and the report says what was found.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from outlast.config.cluster import ClusterSpec


@dataclass(frozen=True, slots=True)
class Expected:
    """What a drill is expected to find.

    Attributes:
        checks: At least one of these fails, and no other check may.
        why: The weakness, in one sentence.
        must: The suite fails if the drill does not find it.
        anomalies: If given, a finding with any other anomaly is not expected.
        told: For a weakness that fails no check: the outcome that some operations must have.
    """

    checks: tuple[str, ...]
    why: str
    must: bool = False
    anomalies: tuple[str, ...] = ()
    told: str = ""


@dataclass(frozen=True, slots=True)
class Weakness:
    """What a drill is expected to find on those clusters of a system for which ``when`` holds."""

    drill: str
    expected: Expected
    when: Callable[[ClusterSpec], bool] = lambda _spec: True

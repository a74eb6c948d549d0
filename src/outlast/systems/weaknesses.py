"""Known weaknesses of a system: failures that certain drills are expected to find.

A drill that finds a known weakness fails when it is run alone. In a suite, the drill passes, and the report
describes the weakness.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from outlast.config.cluster import ClusterSpec


@dataclass(frozen=True, slots=True)
class Expected:
    """The failure that a drill is expected to find.

    Attributes:
        checks: The checks that are expected to fail. At least one of them fails, and all other checks must pass.
        why: The weakness, in one sentence.
        must: Whether the suite fails if the drill does not find the weakness.
        anomalies: The expected anomaly types. If any are listed, a finding with another anomaly is unexpected.
        told: For a weakness that fails no check: the outcome, such as "local", that at least one operation must
            have.
    """

    checks: tuple[str, ...]
    why: str
    must: bool = False
    anomalies: tuple[str, ...] = ()
    told: str = ""


@dataclass(frozen=True, slots=True)
class Weakness:
    """A known weakness: ``drill`` should find the ``expected`` failure on clusters for which ``when`` is true."""

    drill: str
    expected: Expected
    when: Callable[[ClusterSpec], bool] = lambda _spec: True

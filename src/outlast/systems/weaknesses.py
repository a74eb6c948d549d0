"""Known weaknesses of a system: failures that certain drills are expected to find.

When a drill that is run on its own finds a known weakness, the drill fails. When it is run as part of a suite, it
passes instead, and the report describes the weakness.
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
        told: For a weakness that makes no check fail, the outcome that at least one client operation must have. For
            example, "local" is a commit that succeeded without waiting for a standby. Otherwise "".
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

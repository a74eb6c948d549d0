"""Known weaknesses of a system: failures that certain drills are expected to find.

When a drill that is run on its own finds a known weakness, the drill fails. When it is run as part of a suite, it
passes instead, and the report describes the weakness.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from outlast._internal.base.config.cluster import ClusterSpec


@dataclass(frozen=True, slots=True)
class Expected:
    """The failure that a drill is expected to find.

    Attributes:
        checks: The checks that the weakness can make fail. The drill has found the weakness if at least one of them
            fails. A failure of any other check is unexpected.
        why: The weakness, in one sentence.
        must: Whether the suite fails if the drill does not find the weakness.
        anomalies: The expected anomaly types. If any are listed, a finding with another anomaly is unexpected.
        told: The outcome that a client must be told at least once, or "". Set it for a weakness that makes no check
            fail. For example, the outcome "local" means that a commit succeeded without waiting for a standby.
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

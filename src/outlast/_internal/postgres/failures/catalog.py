"""The part of ``FailureCatalog`` that this package uses to define the failures that an assessment tests."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol

from pydantic import JsonValue

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec
from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.postgres.failures.circumstances import Circumstances
from outlast._internal.postgres.failures.steps import Step
from outlast._internal.postgres.replication_mode import ReplicationMode


class ClusterCatalog(Protocol):
    """Describes one cluster and its manager's timeouts, and builds the failure scenarios to test on that cluster."""

    spec: ClusterSpec
    mode: ReplicationMode
    standbys: tuple[NodeSpec, ...]
    restarts_postgres: bool
    loop_s: float
    failover_s: int

    @property
    def circumstances(self) -> Circumstances: ...

    def supports(self, name: str) -> bool: ...

    def cuts_standby_link(self) -> bool: ...

    def awaited_standby(self) -> str: ...

    def takeover_s(self) -> float: ...

    def stall_range_s(self) -> tuple[float, float]: ...

    def can_fail_over(self) -> bool:
        """Return whether some standby may be promoted."""

    def candidates(self) -> list[str]:
        """Return the standbys that the manager may promote."""

    def tolerated_s(self) -> float:
        """Return the longest stall of the primary, in seconds, that the manager's settings always tolerate."""

    def sender_timeout_s(self) -> float:
        """Return how long the primary waits for an unresponsive standby, up to a limit."""

    def standby_loss_stalls(self) -> bool:
        """Return whether writes wait for a timeout when a standby is lost."""

    def blocked_commits(self) -> str:
        """Return why commits block while one node is down, or ""."""

    def survived(self, name: str, title: str, *steps: Step, pinned: bool = False) -> FailureMode:
        """Build a failure scenario from ``steps``, during which the primary should keep its role."""

    def failure(
        self,
        name: str,
        title: str,
        timeline: list[JsonValue],
        duration_s: float,
        checks: Mapping[str, JsonValue],
        **options: JsonValue,
    ) -> FailureMode:
        """Build a failure whose drill checks for lost writes and split brain, in addition to ``checks``."""

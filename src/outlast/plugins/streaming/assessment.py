"""What ``outlast assess`` adds for a cluster without a manager, where Outlast plays the operator."""

from __future__ import annotations

from collections.abc import Iterator

from outlast.history.assessment import FindingKind, UntestedItem
from outlast.plugins.postgres.failures import FailureCatalog
from outlast.plugins.postgres.remedies import RemedyCatalog


class StreamingFailures(FailureCatalog):
    """The standard failures, whose recovery times are those of Outlast's operator."""

    def untested(self) -> Iterator[UntestedItem]:
        """Add the time that a real operator needs."""
        yield UntestedItem(
            "Operator response time",
            "this cluster has no automatic failover; Outlast promotes a standby within seconds, so add your own "
            "response time to each RTO",
        )
        yield from super().untested()


class StreamingRemedies(RemedyCatalog):
    """PostgreSQL's own settings."""

    def advice(self) -> str:
        """Say that no setting makes a failover faster."""
        is_slow = self.symptom.kind in (FindingKind.SLOW_RECOVERY, FindingKind.NO_FAILOVER)
        manager = (
            "Without a cluster manager, failover time depends on how fast an operator responds. Use a cluster "
            "manager such as Patroni. With asynchronous replication, an automatic failover can lose commits."
        )
        return super().advice() or (manager if is_slow else "")

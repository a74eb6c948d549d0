"""The failures and remedies of ``outlast assess`` for a cluster without a manager."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from outlast._internal.base.config.tour import TourStep
from outlast._internal.base.lab_differences import SIMULATED_OPERATOR
from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.postgres.failures.standard import FailureCatalog
from outlast._internal.postgres.remedies import RemedyCatalog
from outlast._internal.results.history.assessment import FindingKind, UntestedItem


class StreamingFailures(FailureCatalog):
    """The failures to test on a cluster without a manager. Recovery times depend on the simulated operator."""

    def supports(self, name: str) -> bool:
        """Return whether the named failure is tested.

        Exhausted connections are not tested, because only a real operator can decide whether they justify a
        failover.
        """
        return name != "connections-exhausted" and super().supports(name)

    def tour_step(self) -> TourStep:
        return replace(super().tour_step(), has_no_manager=True)

    def failures(self) -> Iterator[FailureMode]:
        """Yield the standard failures, each marked as assuming that an operator performs the recovery."""
        return (replace(failure, assumes=SIMULATED_OPERATOR) for failure in super().failures())

    def untested(self) -> Iterator[UntestedItem]:
        """Yield what the assessment does not test, starting with the response time of a human operator."""
        yield UntestedItem(
            "Operator response time",
            "this cluster has no automatic failover; Outlast promotes a standby within seconds, so add your own "
            "response time to each RTO",
        )
        yield from super().untested()


class StreamingRemedies(RemedyCatalog):
    """The remedies for a cluster without a manager."""

    def advice(self) -> str:
        """Return the general advice. If there is none and failover is slow or absent, recommend a cluster manager."""
        is_slow = self.symptom.kind in (FindingKind.SLOW_RECOVERY, FindingKind.NO_FAILOVER)
        manager = (
            "Without a cluster manager, failover time depends on how fast an operator responds. Use a cluster "
            "manager such as Patroni. With asynchronous replication, an automatic failover can lose commits."
        )
        return super().advice() or (manager if is_slow else "")

"""How long CloudNativePG takes to fail over. The review, drills and assessments all ask here.

Settings are named by their dotted path in a Cluster. The defaults are those of release 1.30.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final

SMART_SHUTDOWN: Final = "spec.smartShutdownTimeout"
STOP_DELAY: Final = "spec.stopDelay"
FAILOVER_DELAY: Final = "spec.failoverDelay"
LEASE: Final = "spec.primaryLease.leaseDurationSeconds"
LIVENESS_TIMEOUT: Final = "spec.livenessProbeTimeout"
LIVENESS_PERIOD: Final = "spec.probes.liveness.periodSeconds"
LIVENESS_FAILURES: Final = "spec.probes.liveness.failureThreshold"
READINESS_PERIOD: Final = "spec.probes.readiness.periodSeconds"
READINESS_FAILURES: Final = "spec.probes.readiness.failureThreshold"

DEFAULTS: Final[Mapping[str, int]] = {
    SMART_SHUTDOWN: 180,
    STOP_DELAY: 1800,
    FAILOVER_DELAY: 0,
    LEASE: 15,
    LIVENESS_TIMEOUT: 0,
    LIVENESS_PERIOD: 10,
    LIVENESS_FAILURES: 0,
    READINESS_PERIOD: 10,
    READINESS_FAILURES: 3,
}
NODE_LOSS_NOTICED_S: Final = (40, 55)
"""The minimum and maximum seconds until a lost node's pods become unready, with a node-monitor-grace-period of 50 s."""
STATUS_TIMEOUT_S: Final = 30
"""How many seconds the operator waits for an unreachable instance when it polls them all before acting."""
PROMOTION_S: Final = 15
"""The seconds from the operator's decision until the Service routes to the new primary, excluding the lease wait."""


@dataclass(frozen=True, slots=True)
class FailoverTimes:
    """The times of one Cluster. A failover is the time until the operator can act, plus ``replacement_s``.

    Attributes:
        value: Returns the effective value of a setting in ``DEFAULTS``.
    """

    value: Callable[[str], int] = DEFAULTS.__getitem__

    @property
    def replacement_s(self) -> int:
        """The time from when the operator knows that the primary is gone until a new one serves clients."""
        return self.value(FAILOVER_DELAY) + self.value(LEASE) + PROMOTION_S

    @property
    def stopped_primary_s(self) -> int:
        """The downtime if the primary stops, which its readiness probe must notice."""
        return self.value(READINESS_PERIOD) * self.value(READINESS_FAILURES) + self.replacement_s

    @property
    def lost_node_s(self) -> int:
        """The downtime if the primary's node is lost."""
        return NODE_LOSS_NOTICED_S[1] + STATUS_TIMEOUT_S + self.replacement_s

    @property
    def longest_s(self) -> int:
        """The longest downtime if the primary stops, its node is lost, or its pod is deleted."""
        return max(self.stopped_primary_s, self.lost_node_s, self.smart_shutdown_s + self.replacement_s)

    @property
    def smart_shutdown_s(self) -> int:
        """How long a stopping server still serves its open sessions while it refuses new ones."""
        timeout_s = self.value(SMART_SHUTDOWN)
        return timeout_s if timeout_s < (self.value(STOP_DELAY) or DEFAULTS[STOP_DELAY]) else 0

    @property
    def failing_probes_s(self) -> int:
        """How long the liveness probe may fail. Source: getFailureThreshold in the operator's pkg/specs/pods.go."""
        period_s = self.value(LIVENESS_PERIOD) or DEFAULTS[LIVENESS_PERIOD]
        return period_s * (
            self.value(LIVENESS_FAILURES) or math.ceil(self.value(LIVENESS_TIMEOUT) / period_s) or 3
        )

    @property
    def liveness_s(self) -> int:
        """The longest time until the kubelet stops an isolated primary."""
        return self.failing_probes_s + self.value(LIVENESS_PERIOD)

    @property
    def detection_s(self) -> int:
        """How much longer a failover may take if the primary is unreachable instead of stopped."""
        return max(NODE_LOSS_NOTICED_S[1], self.liveness_s) + STATUS_TIMEOUT_S

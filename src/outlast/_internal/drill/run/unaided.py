"""Delays the healing of a fault until the clients recover without help, or the downtime limit has passed.

The failed host or service stays down in the meantime. If the clients cannot recover without that host or service, the
outage therefore exceeds its limit. This applies to both drills and assessments.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.polling import poll_interval_s
from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.run.load import Load
from outlast._internal.drill.run.overload_monitor import OverloadMonitor
from outlast._internal.drill.run.plan import PlannedInjection
from outlast._internal.results.checkers.availability.outage import Outage
from outlast._internal.results.checkers.base import Checker
from outlast._internal.results.checkers.combined import innermost
from outlast._internal.results.checkers.overload import outage_grace_s
from outlast._internal.results.history.history import FaultRecord

PAST_LIMIT_S: Final = 2.0
"""How long to wait for an outage to end after it has exceeded its limit."""
POLL_S: Final = 0.05
_FAILING_CONNECTIONS: Final = "new connections"
"""The key that ``Load.last_acks`` includes only while new connections are failing."""


class ClientRecovery:
    """Waits until the workload's clients can commit again over their usual path to the primary.

    Args:
        usual_s: The downtime that the cluster's timeout settings allow. It is used for an outage checker that has
            no limit.
        watch: The overload monitor. On an overloaded machine, a wait is extended by the delay that the
            overload can explain.
        is_requested: Whether the drill explicitly asks to wait for the clients. If so, and no checker
            measures downtime, ``usual_s`` is the limit.
    """

    def __init__(
        self,
        load: Load,
        checkers: Sequence[Checker],
        usual_s: float,
        watch: OverloadMonitor | None = None,
        *,
        is_requested: bool = False,
    ) -> None:
        outages = [inner for outer in checkers for inner in innermost(outer) if isinstance(inner, Outage)]
        self._load = load
        self._watch = watch
        self._limits_s = [usual_s if outage.limit is None else outage.limit for outage in outages]
        if is_requested and not outages:
            self._limits_s = [usual_s]
        self.restarts_limit = any(outage.per_fault for outage in outages)
        """Whether the downtime limit applies to each fault separately, so that a new fault restarts the clock."""

    @property
    def waits(self) -> bool:
        """Whether ``wait`` waits at all. Without a downtime limit it returns at once, and confirms no recovery."""
        return bool(self._limits_s)

    async def before_healing(self, fault: FaultRecord, faults: Sequence[FaultRecord]) -> bool:
        """Wait for a commit while the fault is still in place. Return False if the limit passed first."""
        started = [other.started_ns for other in faults] if self.restarts_limit else [fault.started_ns]
        return await self.wait(now_ns(), max(started), faults)

    async def wait(self, wanted_ns: int, earliest_ns: int, faults: Sequence[FaultRecord]) -> bool:
        """Wait until each entry of ``Load.last_acks`` reaches ``wanted_ns``. Return False if the limit passed first.

        Without a limit, this returns True at once.

        Args:
            earliest_ns: The limit is counted from this time or from the oldest of those entries, whichever is later.
        """
        if not self._limits_s:
            return True
        acks = self._load.last_acks()
        since_ns = max(min(acks.values(), default=0), earliest_ns)
        # The limit applies to the database, so it is not scaled for a slow machine.
        until_ns = since_ns + int((max(self._limits_s) + PAST_LIMIT_S) * NS_PER_S)
        while _FAILING_CONNECTIONS in acks or any(at_ns < wanted_ns for at_ns in acks.values()):
            if not self._has_time(since_ns, until_ns + self._load.slack_ns(wanted_ns), faults):
                return False
            await asyncio.sleep(poll_interval_s(POLL_S))
            acks = self._load.last_acks()
        return True

    def _has_time(self, since_ns: int, until_ns: int, faults: Sequence[FaultRecord]) -> bool:
        late_s = seconds_between(until_ns, now_ns())
        if late_s < 0 or self._watch is None:
            return late_s < 0
        return late_s < outage_grace_s(self._watch.lateness(), tuple(faults), since_ns, until_ns)


def is_repeat_of(step: PlannedInjection, earlier: PlannedInjection) -> bool:
    """Return whether ``step`` is the same fault on the same target, planned for after ``earlier`` is healed."""
    is_same = (step.fault, step.on) == (earlier.fault, earlier.on)
    return is_same and not isinstance(earlier.heal, str) and earlier.at_s + earlier.heal < step.at_s

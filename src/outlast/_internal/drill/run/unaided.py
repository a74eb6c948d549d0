"""Delays the healing of a fault until the clients recover without help, or the downtime limit has passed.

The failed host or service stays down in the meantime. If the clients cannot recover without that host or service, the
outage therefore exceeds its limit. This applies to both drills and assessments.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

import numpy as np

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.polling import poll_interval_s
from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.run.load import Load
from outlast._internal.drill.run.overload_monitor import OverloadMonitor
from outlast._internal.drill.run.plan import PlannedInjection
from outlast._internal.results.checkers.availability.connections import (
    connect_interruptions,
    unmeasured_reason,
)
from outlast._internal.results.checkers.availability.outage import Outage, interruptions_of
from outlast._internal.results.checkers.availability.relapses import Interruption, may_relapse
from outlast._internal.results.checkers.base import Checker
from outlast._internal.results.checkers.combined import innermost
from outlast._internal.results.checkers.overload import outage_grace_s
from outlast._internal.results.history.access import writes
from outlast._internal.results.history.history import STEADY_S, FaultRecord, History
from outlast._internal.results.history.op import NEVER, Outcome

PAST_LIMIT_S: Final = 2.0
"""How long to wait for an outage to end after it has exceeded its limit."""
POLL_S: Final = 0.05
_STEADY_POLL_S: Final = 0.5
_CONFIRM_SHARE: Final = 1 / 8
"""How long a first recovery is watched, as a share of the downtime limit, and at most for ``STEADY_S``.

A cluster with short timeouts relapses soon, so its drills stay short. After a relapse, all of ``STEADY_S`` must pass.
"""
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
        """Wait for steady commits while the fault is still in place. Return False if the limit passed first."""
        started = [other.started_ns for other in faults] if self.restarts_limit else [fault.started_ns]
        return await self.wait(now_ns(), max(started), faults) and await self.wait_until_steady(faults)

    async def wait_until_steady(self, faults: Sequence[FaultRecord]) -> bool:
        """Wait until the commits that have resumed under a fault are steady. Return False if the limit passed first.

        This returns at once unless the service was recently interrupted, under a fault that still lasts.
        """
        if not self._limits_s:
            return True
        allowed_ns = int((max(self._limits_s) + PAST_LIMIT_S) * NS_PER_S)
        began_ns = now_ns()
        while outages := self._unsteady_outages(faults):
            since_ns = min(began_ns, *(outage.start_ns for outage in outages))
            until_ns = since_ns + allowed_ns
            if max(outage.end_ns for outage in outages) > until_ns and not self._has_time(
                since_ns, until_ns, faults
            ):
                return not any(outage.relapses or not outage.ended for outage in outages)
            await asyncio.sleep(_STEADY_POLL_S)
        return True

    def _unsteady_outages(self, faults: Sequence[FaultRecord]) -> list[Interruption]:
        """Return the outages that have not yet been followed by enough service."""
        history = replace(self._load.recent_history(), faults=tuple(faults))
        confirm_s = confirmation_s(max(self._limits_s))
        unsteady = []
        for outage in _latest_outages(history):
            served_until_ns = _waiting_since_ns(history)
            is_confirmed = (
                not outage.relapses and seconds_between(outage.end_ns, served_until_ns) >= confirm_s
            )
            if not is_confirmed and may_relapse(history, outage, served_until_ns):
                unsteady.append(outage)
        return unsteady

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


def _latest_outages(history: History) -> list[Interruption]:
    """Return the last interruption of the running workload, and that of new connections."""
    # An open operation's client is still waiting. In a finished history, NEVER means that the client is gone.
    ops = replace(history.ops, complete_ns=np.minimum(history.ops.complete_ns, NEVER - 1))
    requests = writes(ops)
    if not requests.any():
        requests = np.ones(len(ops), dtype=np.bool_)
    served = requests & ops.outcome_is(Outcome.OK)
    outages = interruptions_of(replace(history, ops=ops), requests, served)[-1:]
    if not unmeasured_reason(history):
        outages += connect_interruptions(history)[-1:]
    return outages


def confirmation_s(limit_s: float) -> float:
    """Return how long a first recovery is watched for a relapse, given the limit on downtime."""
    return min(STEADY_S, _CONFIRM_SHARE * limit_s)


def _waiting_since_ns(history: History) -> int:
    """Return since when a request has had no commit after it, as it may be the start of a relapse, or else now."""
    ops = history.ops
    last_ack_ns = ops.complete_ns[ops.outcome_is(Outcome.OK)].max(initial=0)
    since_ns = int(ops.invoke_ns[ops.invoke_ns > last_ack_ns].min(initial=history.end_ns))
    return max(since_ns, history.end_ns - int(STEADY_S * NS_PER_S))


def is_repeat_of(step: PlannedInjection, earlier: PlannedInjection) -> bool:
    """Return whether ``step`` is the same fault on the same target, planned for after ``earlier`` is healed."""
    is_same = (step.fault, step.on) == (earlier.fault, earlier.on)
    return is_same and not isinstance(earlier.heal, str) and earlier.at_s + earlier.heal < step.at_s

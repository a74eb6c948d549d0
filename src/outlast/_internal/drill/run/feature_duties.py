"""Judges a cluster's ports, databases, logins, slots and archive after each step of the tour."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Collection, Sequence
from dataclasses import dataclass, replace
from typing import Final, cast

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import ClusterError
from outlast._internal.base.lab_differences import archive_assumptions
from outlast._internal.base.wording import joined
from outlast._internal.drill.run.entry_downtime import EntryDowntimes
from outlast._internal.drill.run.unaided import confirmation_s
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.features import ClientEntry, ShowsFeatures
from outlast._internal.results.history.coverage import NEEDS_HOSTS, WHOLE_CLUSTER, HostDuty
from outlast._internal.results.history.duties import ARCHIVES, Duty
from outlast._internal.results.history.features import FeatureKind, FeatureState, duty_of
from outlast._internal.results.history.history import STEADY_S, FaultRecord
from outlast._internal.results.history.lateness import Lateness

ENTRY_WAIT_S_MIN: Final = 5.0
KEEPS_FAILING: Final = f"it never worked for {STEADY_S:g} s without failing again"
_WRITES_WERE_BLOCKED: Final = "it answers queries, but the clients could not write earlier in this test"

Attempts = Callable[[float], AsyncIterator[int]]
"""Yields the time of the first attempt once for each attempt, for a number of seconds."""


@dataclass(frozen=True, slots=True)
class _StepEnd:
    """The state of the cluster after a step.

    Attributes:
        affected: The members that are down or have a fault.
        lost: The affected members, without those on which only a service such as a proxy was stopped.
        is_last: Whether the run ends here.
    """

    primary: str | None
    affected: set[str]
    lost: set[str]
    since_ns: int
    limit_s: float
    attempts: Attempts
    is_last: bool = False

    @property
    def left_s(self) -> float:
        """The time until the limit on downtime, which is negative once that has passed."""
        return self.limit_s - seconds_between(self.since_ns, now_ns())

    @property
    def when(self) -> str:
        """A clause that describes the state."""
        if self.is_last:
            return f"at the end of the run, while {self.primary} was the primary"
        lost = f", during the fault on {', '.join(sorted(self.affected))}" if self.affected else ""
        return f"while {self.primary} was the primary{lost}"


class FeatureDuties:
    """The duties of the features of a cluster that implements ``ShowsFeatures``.

    Args:
        before: The states of the features before the first fault.
        faults: The run's faults. The caller keeps this list up to date.
        lateness: Returns the measurements of this machine's load so far.

    Attributes:
        failed: The state of each feature that has failed, by name. Its ``detail`` starts by saying when.
        proved: The names of the entries that have worked after a step.
        doubt: Why overload left an entry undecided, or "". That prevents a pass, even if another step proves the entry.
    """

    def __init__(
        self,
        cluster: Cluster,
        before: Sequence[FeatureState],
        faults: Sequence[FaultRecord] = (),
        lateness: Callable[[], Lateness | None] = lambda: None,
    ) -> None:
        self._lateness = lateness
        self._cluster, self._features = cluster, cast("ShowsFeatures", cluster)
        self._entries = self._features.client_entries()
        self._before = {state.name: state for state in before}
        self._faults = faults
        self._downtimes = EntryDowntimes(faults)
        self._unprovable: set[str] = set()
        self._first_primary: str | None = None
        self._visited: set[str | None] = set()
        self.failed: dict[str, FeatureState] = {}
        self.proved: set[str] = set()
        self.doubt = ""

    @contextlib.asynccontextmanager
    async def watching(self) -> AsyncIterator[None]:
        """Record which entries work before the first fault, and sample those during a ``with`` block."""
        self._first_primary = (await self._cluster.view()).primary
        self._visited.add(self._first_primary)
        unseen = [name for name in self._entries if name not in self._before]
        self._before |= {state.name: state for state in await self._features.first_entry_states(unseen)}
        working = []
        for name, entry in self._entries.items():
            if self._before[name].level:
                working.append(entry)
            else:
                self._before[name] = replace(self._before[name], node=await entry.culprit())
        async with self._downtimes.sampling(working):
            yield

    async def after_step(
        self, faults: Sequence[FaultRecord], since_ns: int, limit_s: float, attempts: Attempts
    ) -> list[HostDuty]:
        """Wait for the features, and return their duties. See ``FeatureWatch.duties``."""
        step = await self._step_end(faults, since_ns, limit_s, attempts)
        wanted = [state for state in self._before.values() if state.name not in self.failed]
        self._downtimes.is_paused = True
        try:
            duties = await asyncio.gather(*(self._judged(state, step) for state in wanted if state.level))
            # These get a single probe, so they wait until the others have recovered.
            duties += await asyncio.gather(
                *(self._judged(state, step) for state in wanted if not state.level)
            )
        finally:
            self._downtimes.is_paused = False
        judged = [self._with_assumption(duty) for duty in duties if duty]
        if any(fault.healed_ns is None for fault in faults):
            watches: dict[str, asyncio.Task[bool]] = {}
            judged = await asyncio.gather(*(self._confirm(duty, step, watches) for duty in judged))
        self._visited.add(step.primary)
        if not step.affected and any(state.position and state.name not in self.failed for state in wanted):
            await self._features.managed_slots()
        return judged

    def _with_assumption(self, duty: HostDuty) -> HostDuty:
        if duty.task != ARCHIVES:
            return duty
        return duty.assuming(*archive_assumptions(self._cluster.spec.differences))

    def compare_with(self, states: Sequence[FeatureState]) -> None:
        """Replace what some features were like before the first fault."""
        self._before |= {state.name: state for state in states}

    def note_blocked_writes(self) -> set[Duty]:
        """Record that the clients cannot write, and return the duties whose earlier proofs no longer hold.

        An entry that is down keeps that downtime, even if it is judged only after the healing. Any other entry at
        the clients' address cannot be proved in this step, because a query does not show that it lets writes through.
        """
        affected, lost = _hit_members(self._faults)
        doubtful = set()
        for name, entry in self._entries.items():
            if not self._can_serve(entry, affected, lost):
                continue
            if self._downtimes.carry_outage(entry.route):
                doubtful.add(duty_of(entry.kind, name))
            elif entry.follows_writes and entry.kind is not FeatureKind.READ_PORT:
                doubtful.add(duty_of(entry.kind, name))
                self._unprovable.add(name)
        return doubtful

    async def at_end(
        self, names: Collection[str], faults: Sequence[FaultRecord], limit_s: float, attempts: Attempts
    ) -> list[HostDuty]:
        """Probe the named entries closely after the last fault, and return the duties of those that are not steady."""
        step = replace(await self._step_end(faults, now_ns(), limit_s, attempts), is_last=True)
        healed_ns = max((fault.healed_ns or fault.started_ns for fault in faults), default=now_ns())
        entries = {}
        for name, entry in self._entries.items():
            if name in names and name not in self.failed and self._should_serve(entry, step):
                entries[name] = entry
        by_route = {entry.route: entry for entry in entries.values()}
        results = await asyncio.gather(
            *(self._ends_steady(entry, healed_ns, step) for entry in by_route.values())
        )
        is_steady = dict(zip(by_route, results, strict=True))
        doubtful = [self._before[name] for name, entry in entries.items() if not is_steady[entry.route]]
        watches: dict[str, asyncio.Task[bool]] = {}
        duties = await asyncio.gather(*(self._unsteady_duty(state, step, watches) for state in doubtful))
        return [duty for duty in duties if duty]

    async def _step_end(
        self, faults: Sequence[FaultRecord], since_ns: int, limit_s: float, attempts: Attempts
    ) -> _StepEnd:
        view = await self._cluster.view()
        affected, lost = _hit_members(faults)
        lost |= {node.name for node in view.nodes if node.state == "unreachable"}
        return _StepEnd(view.primary, affected | lost, lost, since_ns, limit_s, attempts)

    def _should_serve(self, entry: ClientEntry, step: _StepEnd) -> bool:
        return self._can_serve(entry, step.affected, step.lost)

    def _can_serve(self, entry: ClientEntry, affected: set[str], lost: set[str]) -> bool:
        gone = affected if entry.hosts or not entry.follows_writes else lost
        return entry.can_serve_without(gone, self._cluster.spec)

    async def _ends_steady(self, entry: ClientEntry, healed_ns: int, step: _StepEnd) -> bool:
        """Return whether a series of close probes, with the samples since the healing, leaves no doubt."""
        confirm_s = confirmation_s(step.limit_s)
        try:
            stays_up = await self._downtimes.stays_up(entry, healed_ns, confirm_s)
        except ClusterError:
            return False
        return stays_up and self._downtimes.is_steady(entry.route, healed_ns, confirm_s)

    async def _confirm(
        self, duty: HostDuty, step: _StepEnd, watches: dict[str, asyncio.Task[bool]]
    ) -> HostDuty:
        """Watch a sampled entry that works under a fault, and fail it unless its service becomes steady."""
        if duty.state != "proved" or duty.downtime_s is None:
            return duty
        state = next(state for state in self._before.values() if duty_of(state.kind, state.name) == duty.task)
        duty = await self._unsteady_duty(state, step, watches) or duty
        if duty.state == "untested":
            return duty
        route = self._entries[state.name].route
        return replace(duty, downtime_s=self._downtimes.longest_s(route, step.since_ns))

    async def _unsteady_duty(
        self, state: FeatureState, step: _StepEnd, watches: dict[str, asyncio.Task[bool]]
    ) -> HostDuty | None:
        """Return None once an entry's service is steady, or else its failed or untested duty.

        Entries with the same route share one of the ``watches``.
        """
        entry = self._entries[state.name]
        if entry.route not in watches:
            watches[entry.route] = asyncio.create_task(self._becomes_steady(entry, step))
        try:
            is_steady = await watches[entry.route]
        except ClusterError as error:
            return _duty(state, f"it could not be observed: {error.message}")
        if is_steady:
            return None
        if doubt := self._downtimes.overload_doubt(entry.route, self._lateness()):
            self.doubt = f"{state.name}: {doubt}"
            return _duty(state, f"it could not be observed: {doubt}")
        return self._failure(
            replace(state, level=0, detail=KEEPS_FAILING, node=await entry.culprit()), step.when
        )

    async def _becomes_steady(self, entry: ClientEntry, step: _StepEnd) -> bool:
        async for _since_ns in step.attempts(max(step.left_s, ENTRY_WAIT_S_MIN)):
            if await self._downtimes.stays_up(entry, step.since_ns, confirmation_s(step.limit_s)):
                return True
        return False

    async def _judged(self, before: FeatureState, step: _StepEnd) -> HostDuty | None:
        try:
            if not before.level:
                return await self._broken_from_the_start(before, step)
            if before.name in self._entries:
                return await self._entry_duty(before, step)
            return await self._server_duty(before, step)
        except ClusterError as error:
            return _duty(before, f"it could not be observed: {error.message}")

    async def _entry_duty(self, before: FeatureState, step: _StepEnd) -> HostDuty | None:
        entry = self._entries[before.name]
        if not self._should_serve(entry, step):
            return None
        left_s = step.left_s
        # If the workload itself has missed the limit, the question that remains is whether the entry recovers at all.
        wait_s = max(left_s, ENTRY_WAIT_S_MIN) if left_s > 0 else self._features.features_wait_s
        async for _since_ns in step.attempts(wait_s):
            state = await self._downtimes.recorded(entry.route, entry.probe)
            if state.level and before.name in self._unprovable:
                return replace(_duty(state, _WRITES_WERE_BLOCKED), is_testable=False)
            if state.level:
                label = f"{NEEDS_HOSTS} {joined(sorted(set(entry.hosts)))}" if entry.hosts else ""
                duty = _proof(state, label)
                self.proved.add(before.name)
                break
        else:
            duty = self._failure(replace(state, node=await entry.culprit()), step.when)
        if entry.sample is None:
            return duty
        return replace(duty, downtime_s=self._downtimes.longest_s(entry.route, step.since_ns))

    async def _server_duty(self, before: FeatureState, step: _StepEnd) -> HostDuty | None:
        if before.kind is FeatureKind.CONSUMER and step.affected:
            return None  # it may connect to the affected member, and wait for its return
        is_sync = before.kind is FeatureKind.SYNCHRONOUS
        async for since_ns in step.attempts(
            max(self._features.features_wait_s, self._cluster.model.outage_s)
        ):
            (state,) = await self._features.recheck_features([before], since_ns)
            if state.level >= before.level:
                return _proof(state)
            if not step.affected.isdisjoint(state.needs):
                return None
        is_primarys = is_sync or before.kind is FeatureKind.ARCHIVING or before.position
        return self._failure(replace(state, node=(step.primary or "") if is_primarys else ""), step.when)

    async def _broken_from_the_start(self, before: FeatureState, step: _StepEnd) -> HostDuty:
        """Fail a feature if the lab cannot be the reason: the files require it, or it works on other hosts.

        Any other entry of the user's files is marked as one that never worked, unless a limit of the lab explains it.
        """
        at_first = f"at the start, while {self._first_primary} was the primary"
        if entry := self._entries.get(before.name):
            if before.is_required or (await entry.probe()).level:
                return self._failure(before, at_first)
            if before.lab_limit:
                reason = f"the lab cannot use it, because {before.lab_limit}: {before.detail}"
                return replace(_duty(before, reason), is_testable=False)
            if entry.name:
                reason = f"{before.name} did not work before or after the faults: {before.detail}"
                return replace(_duty(before, reason), name=entry.name, never_worked=True)
        elif before.kind is FeatureKind.ARCHIVING and before.is_required:
            return self._failure(before, at_first)
        elif before.node and step.primary not in self._visited:
            (state,) = await self._features.recheck_features([before], now_ns())
            if state.level:
                return self._failure(before, at_first)
            if before.is_required:
                return self._failure(replace(state, node=""), step.when)
        untested = _duty(before, f"it did not work in the lab even before the faults: {before.detail}")
        is_testable = before.is_required or before.is_inconclusive
        return replace(untested, is_testable=is_testable, is_inconclusive=before.is_inconclusive)

    def _failure(self, state: FeatureState, when: str) -> HostDuty:
        self.failed[state.name] = replace(state, detail=f"{when}: {state.detail}")
        duty = _duty(state, f"{state.name} did not work {when}: {state.detail}")
        return replace(duty, host=state.node or WHOLE_CLUSTER, state="failed")


def _hit_members(faults: Sequence[FaultRecord]) -> tuple[set[str], set[str]]:
    """Return the members that have an active fault, and those of them on which more than a service was stopped."""
    active = [fault for fault in faults if fault.healed_ns is None]
    affected = {name for fault in active for name in fault.targets}
    lost = {name for fault in active if fault.fault != "service_stop" for name in fault.targets}
    return affected, lost


def _duty(state: FeatureState, reason: str) -> HostDuty:
    return HostDuty.untested(WHOLE_CLUSTER, duty_of(state.kind, state.name), reason)


def _proof(state: FeatureState, label: str = "") -> HostDuty:
    """Return the duty of a feature in which a probe found nothing wrong."""
    if state.is_assumed:
        return replace(_duty(state, state.detail), is_testable=False)
    evidence = state.evidence or f"{state.name}: {state.detail}"
    return _duty(state, "").as_proved(state.detail, evidence, label=label)

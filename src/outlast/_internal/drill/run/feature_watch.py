"""Checks that a cluster's features work before the workload starts, and work again during and after faults.

A feature is a function of the cluster other than accepting writes, such as WAL archiving, synchronous replication,
a logical replication slot or a proxy's port for reads.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import ClusterError
from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.faults.losses import takes_only_its_targets
from outlast._internal.drill.faults.registry import FAULTS
from outlast._internal.drill.run.entry_downtime import EntryDowntimes
from outlast._internal.drill.run.feature_duties import KEEPS_FAILING, FeatureDuties
from outlast._internal.drill.run.login_watch import LoginWatch
from outlast._internal.drill.run.overload_monitor import OverloadMonitor
from outlast._internal.drill.run.unaided import confirmation_s
from outlast._internal.lab.interfaces.base import Cluster, HasPrimary
from outlast._internal.lab.interfaces.features import ComparesLogins, ShowsFeatures
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.lab.routes.registry import outage_model
from outlast._internal.results.checkers.overload import outage_grace_s
from outlast._internal.results.history.coverage import HostDuty
from outlast._internal.results.history.duties import Duty
from outlast._internal.results.history.features import FeatureKind, FeatureRecord, FeatureState
from outlast._internal.results.history.history import STEADY_S, FaultRecord, excused_nodes

FIRST_PROBE_TIMEOUT_S: Final = 5.0
PAUSE_S_MIN: Final = 0.25
PAUSE_S_MAX: Final = 2.0
PAUSE_SHARE: Final = 0.2
"""The fraction of the time waited so far that is added to ``PAUSE_S_MIN``, up to ``PAUSE_S_MAX``.

The probes of the cluster's features back off because each probe logs in to a server.
"""


class FeatureWatch:
    """Probes a cluster's features, such as WAL archiving and read ports, before, during and after a run's faults.

    The results go into a ``FeatureRecord``.

    Args:
        route: How the clients connect to the cluster, such as through HAProxy. It determines how long a failover
            may take.
        watch: The overload monitor. On an overloaded machine, waits are extended by the delay that the
            overload can explain.
    """

    def __init__(self, route: str, watch: OverloadMonitor) -> None:
        self._route = route
        self._watch = watch
        self._members: set[str] = set()
        self._before: FeatureRecord | None = None
        self._visited: set[str | None] = set()
        self._lapses: dict[str, FeatureState] = {}
        self._trouble = ""
        self._duties: FeatureDuties | None = None
        self._port_samples = EntryDowntimes()
        self._logins: LoginWatch | None = None

    @property
    def has_consumers(self) -> bool:
        """Whether a replication client outside the cluster streamed before the workload."""
        return any(state.kind is FeatureKind.CONSUMER for state in self._working())

    async def observe_before(self, cluster: Cluster) -> None:
        """Record which features, such as WAL archiving, work before any fault is injected."""
        if not isinstance(cluster, ShowsFeatures):
            return
        self._members = _member_names(cluster)

        async def unobserved() -> str:
            try:
                self._before = FeatureRecord(before=tuple(await cluster.feature_states()))
            except ClusterError as error:
                self._before = FeatureRecord(trouble=error.message)
            return self._before.trouble

        with contextlib.suppress(ClusterError):  # on a timeout, `_before.trouble` holds the reason
            await wait_for(unobserved, FIRST_PROBE_TIMEOUT_S, "the cluster to show its features")

    async def observe_logins(self, cluster: Cluster) -> None:
        """Record which logins work before a drill's commands, so that ``observe_after`` tries them again."""
        if isinstance(cluster, ComparesLogins):
            self._logins = LoginWatch(cluster.login_comparison())
            await self._logins.observe_before()

    @contextlib.asynccontextmanager
    async def touring(self, cluster: Cluster, faults: Sequence[FaultRecord] = ()) -> AsyncIterator[None]:
        """Watch every port, database and login for ``duties``. Enter this before the first fault.

        Args:
            faults: The list that will record the faults. With it, the close probes that ``duties`` needs begin with
                each fault, and seldom take extra time.
        """
        if not isinstance(cluster, ShowsFeatures):
            yield
            return
        before = self._before.before if self._before else ()
        self._duties = FeatureDuties(cluster, before, faults, self._watch.lateness)
        async with self._duties.watching():
            yield

    async def duties(
        self, cluster: Cluster, faults: Sequence[FaultRecord], since_ns: int, limit_s: float
    ) -> list[HostDuty]:
        """After a step of the tour, wait for the features that should work, and return a duty for each.

        Call this within ``touring``, once writes have resumed. A feature is left out if the active faults excuse it,
        or if it has already failed. If no fault is active, this also waits for the standbys' copies of the slots.

        Args:
            since_ns: When the step began.
            limit_s: How long after that a port, a database or a login must work again.
        """
        if self._duties is None or not isinstance(cluster, ShowsFeatures):
            return []
        duties = await self._duties.after_step(
            faults, since_ns, limit_s, partial(self._attempts, faults=faults)
        )
        self._lapses |= self._duties.failed
        self._trouble = self._trouble or self._duties.doubt
        return duties

    def note_advanced_slots(self, position: str) -> None:
        """Record that the tour itself has moved the idle slots, but not beyond a WAL position."""
        if self._before is None:
            return
        states = [
            replace(state, position=position) if state.position else state for state in self._before.before
        ]
        self._before = replace(self._before, before=tuple(states))
        if self._duties:
            self._duties.compare_with([state for state in states if state.position])

    def note_blocked_writes(self) -> set[Duty]:
        """Record that a step has failed while the clients cannot write. Return the duties that this puts in doubt."""
        return self._duties.note_blocked_writes() if self._duties else set()

    async def last_duties(self, faults: Sequence[FaultRecord], limit_s: float) -> list[HostDuty]:
        """At the end of ``touring``, probe the proved entries again. Return the duties of those that now flap."""
        if self._duties is None or not self._duties.proved:
            return []
        attempts = partial(self._attempts, faults=faults)
        duties = await self._duties.at_end(self._duties.proved, faults, limit_s, attempts)
        self._lapses |= self._duties.failed
        self._trouble = self._trouble or self._duties.doubt
        return duties

    @contextlib.asynccontextmanager
    async def sampling_ports(self, cluster: Cluster) -> AsyncIterator[None]:
        """Probe the read ports closely during a ``with`` block.

        A port must work for a steady period. Wait for something else in the block before you call ``observe_during``
        or ``observe_after`` in it, and that period takes no extra time.
        """
        self._port_samples = EntryDowntimes()
        ports = []
        if isinstance(cluster, ShowsFeatures):
            entries = cluster.client_entries()
            names = self._unproved_ports(self._working()) & entries.keys()
            ports = [replace(entries[name], route=name) for name in names]
        async with self._port_samples.sampling(ports, closely=True):
            yield

    def _unproved_ports(self, states: Sequence[FeatureState]) -> set[str]:
        """Return the read ports that work in ``states``, and that have had no lapse and no proof by the tour."""
        ports = {state.name for state in states if state.level and state.kind is FeatureKind.READ_PORT}
        proved = self._duties.proved if self._duties else set()
        return ports - self._lapses.keys() - proved

    async def observe_during(
        self, cluster: Cluster, fault: FaultRecord, faults: Sequence[FaultRecord]
    ) -> None:
        """Wait for the features, such as read ports, that should work despite a fault. Record any that stay broken.

        Call this while a fault is active, after writes have resumed. See ``takes_only_its_targets`` for the faults that
        are covered.
        """
        if not isinstance(cluster, ShowsFeatures) or not takes_only_its_targets(fault.fault, fault.params):
            return
        wanted = [state for state in self._working() if state.name not in self._lapses]
        wait_s = self._wait_s(cluster, cluster.features_wait_s)
        confirm_s = confirmation_s(wait_s)
        downtimes = self._port_samples
        last_failures: dict[str, FeatureState] = {}
        broken: list[FeatureState] = []
        async for since_ns in self._attempts(wait_s + STEADY_S, faults):
            # Include the targets of earlier faults, which may not have recovered yet.
            affected = {name for other in faults for name in other.targets}
            try:
                states = await cluster.features_despite(wanted, affected)
            except ClusterError as error:
                self._trouble = error.message
                return
            broken = []
            for state in states:
                downtimes.add(state.name, works=bool(state.level))
                if not state.level:
                    last_failures[state.name] = state
                if not downtimes.is_steady(state.name, fault.started_ns, confirm_s):
                    relapsing = replace(state, level=0, detail=KEEPS_FAILING)
                    broken.append(last_failures.get(state.name, relapsing))
            is_proved = all(downtimes.is_proved(state.name, confirm_s) for state in states)
            has_watched = seconds_between(since_ns, now_ns()) >= confirm_s
            if not broken and (is_proved or has_watched):
                break
        for state in list(broken):
            if doubt := downtimes.overload_doubt(state.name, self._watch.lateness()):
                self._trouble = f"{state.name}: {doubt}"
                broken.remove(state)
        if not _has_standby_left(cluster, faults):
            broken = [replace(state, level_max=0) for state in broken]
        self._note_lapses(broken, f"for as long as {fault.fault} on {', '.join(fault.targets)} lasted")

    async def observe_between(self, cluster: Cluster, faults: Sequence[FaultRecord]) -> None:
        """Between two steps of a drill, wait for features such as WAL archiving to work on the current primary.

        This is done once for each primary, if all faults are healed and the cluster is healthy. It cannot be left until
        the end of the run, because the next step may replace the primary.
        """
        if not self._before or not self._before.before or any(fault.healed_ns is None for fault in faults):
            return
        view = await cluster.view()
        if view.missing or view.primary in self._visited:
            return
        self._visited.add(view.primary)
        wanted = [state for state in self._working() if state.name not in self._lapses]
        if record := await self._restored(cluster, wanted, faults):
            self._note_lapses(record.lost, f"while {view.primary} was the primary")
            self._trouble = record.trouble or self._trouble

    async def observe_after(self, cluster: Cluster, faults: Sequence[FaultRecord]) -> FeatureRecord | None:
        """After the cluster has recovered, wait until features such as WAL archiving work as they did before.

        Returns:
            The run's ``FeatureRecord``, or None if no probe of the features was attempted before the workload.
        """
        failed = self._duties.failed if self._duties else {}
        wanted = [state for state in self._working() if state.name not in failed]
        record = await self._restored(cluster, wanted, faults)
        if record is None:
            return None
        await self._note_flapping_ports(cluster, record, faults)
        has_commands = any(fault.fault == "command" for fault in faults)
        if self._logins and has_commands and isinstance(cluster, ShowsFeatures):
            attempts = self._attempts(self._wait_s(cluster, cluster.features_wait_s), faults)
            record = await self._logins.added_to(record, excused_nodes(faults), attempts)
        return replace(record, lapses=tuple(self._lapses.values()), trouble=record.trouble or self._trouble)

    async def _note_flapping_ports(
        self, cluster: Cluster, record: FeatureRecord, faults: Sequence[FaultRecord]
    ) -> None:
        """Record a lapse for each read port that has answered one probe after the faults, but does not stay up."""
        ports = self._unproved_ports(record.after)
        if not ports or not isinstance(cluster, ShowsFeatures):
            return
        wait_s = self._wait_s(cluster, cluster.features_wait_s)
        confirm_s = confirmation_s(wait_s)
        async for _since_ns in self._attempts(confirm_s, faults):
            ports = {port for port in ports if not self._port_samples.is_proved(port, confirm_s)}
            if not ports:
                return
        watch = FeatureDuties(cluster, record.before, lateness=self._watch.lateness)
        for duty in await watch.at_end(ports, faults, wait_s, partial(self._attempts, faults=faults)):
            if duty.state == "untested":
                self._trouble = duty.reason
        self._lapses |= watch.failed

    def _working(self) -> list[FeatureState]:
        return [state for state in self._before.before if state.level] if self._before else []

    def _note_lapses(self, states: Sequence[FeatureState], when: str) -> None:
        for state in states:
            self._lapses.setdefault(state.name, replace(state, detail=f"{when}: {state.detail}"))

    async def _restored(
        self, cluster: Cluster, wanted: Sequence[FeatureState], faults: Sequence[FaultRecord]
    ) -> FeatureRecord | None:
        """Wait until the ``wanted`` features work again or the wait times out. Return a record of their last states."""
        if self._before is None or not isinstance(cluster, ShowsFeatures):
            return None
        gone = {name for fault in faults if fault.permanent for name in fault.targets}
        gone |= self._members - _member_names(cluster)
        known = [FAULTS[fault.fault] for fault in faults if fault.fault in FAULTS]
        destroyed = {kind for fault in known for kind in fault.destroyed_features}
        record = replace(self._before, gone=tuple(sorted(gone)), destroyed=tuple(sorted(destroyed)))
        await self._compare_with_first_primary(cluster, record.before)
        if not wanted:
            return record
        async for since_ns in self._attempts(self._wait_s(cluster, cluster.features_wait_s), faults):
            try:
                states = await cluster.recheck_features(wanted, since_ns)
            except ClusterError as error:
                record = replace(record, trouble=error.message)
            else:
                latest = {state.name: state for state in (*record.after, *states)}
                record = replace(record, after=tuple(latest.values()), trouble="")
                wanted = record.lost
            if not wanted:
                break
        return record

    async def _compare_with_first_primary(
        self, cluster: ShowsFeatures, before: Sequence[FeatureState]
    ) -> None:
        """Record a lapse for each feature that was broken on the first primary but works on the current one.

        A lapse is a temporary failure. The feature works in this lab now, so a limitation of the lab cannot explain
        the earlier failure. A feature that the user's files require has a lapse even if it is still broken. Nothing
        is recorded if the primary has not changed.
        """
        for first in before:
            if first.level or not first.node or first.name in self._lapses:
                continue
            # If the probe fails, record nothing. The feature is then reported as broken from the start of the run.
            with contextlib.suppress(ClusterError):
                if isinstance(cluster, HasPrimary) and await cluster.primary() == first.node:
                    continue
                if first.is_required:
                    (state,) = await cluster.recheck_features([first], now_ns())
                    if state.level:
                        self._note_lapses([first], f"while {first.node} was the primary")
                    else:
                        self._note_lapses([state], f"under {first.node}, nor under the next primary")
                elif any(
                    state.name == first.name and state.level for state in await cluster.feature_states()
                ):
                    self._note_lapses([first], f"while {first.node} was the primary")

    def _wait_s(self, cluster: Cluster, wait_s_min: float) -> float:
        """Return how long a failover may take, but at least ``wait_s_min``."""
        return max(wait_s_min, outage_model(cluster, self._route).outage_s)

    async def _attempts(self, wait_s: float, faults: Sequence[FaultRecord]) -> AsyncIterator[int]:
        """Yield the time of the first attempt once for each attempt, with growing pauses, for ``wait_s``."""
        since_ns = now_ns()
        yield since_ns
        while not self._has_waited(since_ns, wait_s, faults):
            waited_s = seconds_between(since_ns, now_ns())
            await asyncio.sleep(min(PAUSE_S_MIN + PAUSE_SHARE * waited_s, PAUSE_S_MAX))
            yield since_ns

    def _has_waited(self, since_ns: int, wait_s: float, faults: Sequence[FaultRecord]) -> bool:
        until_ns = since_ns + int(wait_s * NS_PER_S)
        late_s = seconds_between(until_ns, now_ns())
        if late_s < 0:
            return False
        return late_s >= outage_grace_s(self._watch.lateness(), tuple(faults), since_ns, until_ns)


def _has_standby_left(cluster: Cluster, faults: Sequence[FaultRecord]) -> bool:
    """Return whether the faults have spared a node besides the primary."""
    affected = {name for fault in faults for name in fault.targets}
    return sum(node.name not in affected for node in cluster.spec.nodes) > 1


def _member_names(cluster: Cluster) -> set[str]:
    return {member.name for member in cluster.spec.members()}

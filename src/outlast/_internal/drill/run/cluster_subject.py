"""Adapts a cluster to ``Subject``, the interface through which ``run_loop`` handles the target of a run.

The adapter observes the cluster, publishes the live status, waits for recovery and checks the result.
"""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Coroutine, Sequence
from dataclasses import replace
from itertools import takewhile
from pathlib import Path
from typing import Any, Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.config import to_document
from outlast._internal.base.errors import AbortedError, ClusterError
from outlast._internal.base.timeout_scaling import unscaled
from outlast._internal.drill.run.aborted_runs import Unjudged, error_finding, store_unjudged
from outlast._internal.drill.run.blame import hop_line, probe_hops
from outlast._internal.drill.run.conclude import More, RunRecord, RunResult, RunStart, conclude, recover
from outlast._internal.drill.run.disk_probe import DiskProbe
from outlast._internal.drill.run.feature_watch import FeatureWatch
from outlast._internal.drill.run.live_feed import LiveFeed, announced
from outlast._internal.drill.run.load import Load
from outlast._internal.drill.run.loop import RunDriver, Subject, run_loop
from outlast._internal.drill.run.overload_monitor import OverloadMonitor
from outlast._internal.drill.run.permanent_faults import PermanentFaults
from outlast._internal.drill.run.prepare import PreparedDrill
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.drill.run.route_watch import RouteWatch
from outlast._internal.drill.run.stored_configuration import known_secrets
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.clusters.health import wait_until_healthy
from outlast._internal.lab.clusters.observation import Observer
from outlast._internal.lab.hosts.runtimes import NETNS
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.hooks import LeavesNodesDown, RecordsSyncStandbys
from outlast._internal.lab.interfaces.hops import StuckHop
from outlast._internal.lab.interfaces.kept_probes import keeping_probes
from outlast._internal.lab.interfaces.remote import CollectsLogs, require_sound_route
from outlast._internal.lab.interfaces.safety import (
    ConfinesLoad,
    GuardsFaults,
    WatchesSideEffects,
    within_limits,
)
from outlast._internal.lab.interfaces.sites import standby_site_of
from outlast._internal.lab.interfaces.supervisor import supervise_lab_tasks
from outlast._internal.lab.interfaces.wait import wait_for, wait_until_ready
from outlast._internal.results.checkers.availability.rejoin import back_in_service, last_healing_ns
from outlast._internal.results.checkers.base import Finding
from outlast._internal.results.checkers.overload import invalidate_if_overloaded, recovery_grace_s
from outlast._internal.results.history.features import STILL_WORKS, FeatureRecord
from outlast._internal.results.history.history import FaultRecord, LogExcerpt, excused_nodes
from outlast._internal.results.history.store import RECORDINGS

SEEN_TIMEOUT_S: Final = 3.0


class ClusterSubject(Subject):
    """The cluster under test during one run.

    The ``RunDriver``, which injects the run's faults, may use the public attributes.

    Attributes:
        watch: Measures how overloaded this machine is.
        feature_watch: Checks that features such as synchronous replication and WAL archiving still work after the
            faults.
        fault_late_s: See ``Lateness.fault_late_s``. The ``RunDriver`` sets it.
    """

    def __init__(
        self, cluster: Cluster, prepared: PreparedDrill, request: RunRequest, folder: Path, observer: Observer
    ) -> None:
        drill = prepared.drill
        self.cluster = cluster
        self.prepared = prepared
        self.request = request
        self.folder = folder
        self.observer = observer
        self.start = RunStart.now(folder)
        self.load = Load(cluster, folder / RECORDINGS, request.seed)
        self.watch = OverloadMonitor()
        self.permanent = PermanentFaults(cluster, drill, request.say)
        self.fault_late_s = 0.0
        self.feature_watch = FeatureWatch(prepared.route, self.watch)
        self._disk_probe = DiskProbe()
        self._route_watch = RouteWatch(self.load.last_acks)
        self._stuck_hops: list[LogExcerpt] = []
        self._features: FeatureRecord | None = None
        self._feed = LiveFeed(
            folder,
            folder / RECORDINGS,
            cluster.lab.name,
            drill.name,
            cluster.spec.system,
            drill.duration_s,
            announced(cluster.lab),
            checkers=prepared.checkers,
        )

    async def run(self, driver: RunDriver) -> RunResult:
        """Execute ``run_loop``, and publish the run's live status meanwhile. Exceptions from ``run_loop`` propagate."""
        async with self._feed.publishing():
            try:
                result = await run_loop(self, driver, self.request.say)
            finally:
                for program in self.load.programs.values():
                    program.close()
            outages = (found.get("value") for found in result.document.findings if found["name"] == "outage")
            self._feed.outage_s = next((value for value in outages if isinstance(value, float)), None)
            self._feed.phase, self._feed.verdict = "done", result.verdict
        return result

    def is_stored_if_interrupted(self) -> bool:
        """Return whether to store an interrupted run.

        The run is stored if Outlast collects the cluster's logs from machines or containers, which may delete them.
        """
        return isinstance(self.cluster, CollectsLogs)

    def held(self) -> contextlib.AbstractAsyncContextManager[None]:
        """Return a context manager that stops Outlast from repairing what the drill wants to leave broken.

        Inside the block, the drill's restrictions on operator actions apply, and its never-healed faults stay
        active. Those faults are healed when the block ends.
        """
        return self.permanent.held()

    @contextlib.asynccontextmanager
    async def watched(self) -> AsyncIterator[None]:
        """Wait until the cluster is healthy, then observe it until the block ends."""
        supervise_lab_tasks(self.cluster.lab.folder)
        self.request.say("waiting for a healthy cluster")
        async with self.watch.running():
            settle_s = self.prepared.drill.settle_s
            async with keeping_probes():
                if isinstance(self.cluster, GuardsFaults) and (
                    missing := (await self.cluster.view()).missing
                ):
                    self.request.say(
                        f"{missing}; refusing to start unless that changes within {settle_s:g} s"
                    )
                await wait_until_ready(self.cluster, unscaled(settle_s))
                await self._wait_for_sync_record(settle_s)
                if self.prepared.drill.both_sites and (site := standby_site_of(self.cluster)):
                    await site.start(self.request.say)
                if isinstance(self.cluster, ConfinesLoad):
                    # Prepare the load first. That reads the clients' synchronous_commit setting, which the
                    # observations below depend on.
                    await self.cluster.prepare_load(self.prepared.drill.workloads())
                if self.prepared.drill.checks.get(STILL_WORKS, True):
                    await self.feature_watch.observe_before(self.cluster)
                    plan = self.prepared.plan  # without one, a program may run commands through the API
                    if not plan or any(step.fault == "command" for step in plan):
                        await self.feature_watch.observe_logins(self.cluster)
            async with self.observer.running():
                with self._probing_disk():
                    yield

    async def _wait_for_sync_record(self, timeout_s: float) -> None:
        """Let the manager catch up after an earlier run. If it never does, this run's faults show that."""
        if isinstance(self.cluster, RecordsSyncStandbys):
            with contextlib.suppress(ClusterError):
                await wait_for(self.cluster.unrecorded_sync_standbys, timeout_s, "the manager's record")

    def _probing_disk(self) -> contextlib.AbstractContextManager[None]:
        """Probe this machine's disk if the hosts keep their data in the lab's directory."""
        if self.cluster.lab.runtime != NETNS:
            return contextlib.nullcontext()
        return self._disk_probe.running(self.cluster.lab.folder)

    async def within_limits(self, work: Coroutine[Any, Any, None]) -> None:
        """Await ``work``. If the cluster has safety limits and the run exceeds one, raise AbortedError."""
        async with self._route_watch.watching(self.cluster):
            await within_limits(self.cluster, self.folder / RECORDINGS, work)

    def load_began(self, start_ns: int, faults: Sequence[FaultRecord]) -> None:
        self._feed.begin(start_ns, faults)

    def load_ended(self, end_ns: int) -> None:
        self._feed.end(end_ns)

    async def note_stuck_hop(self) -> StuckHop | None:
        """Find where the clients' writes are stuck, and record that for the outage's cause. Call it before healing."""
        began_ns = now_ns()
        since_ns = min(self.load.last_acks().values(), default=began_ns)
        hop = await probe_hops(self.cluster, since_ns, self.prepared.route)
        if hop is None or min(self.load.last_acks().values(), default=0) > began_ns:
            return None  # a hop that has recovered meanwhile was only slow
        self._stuck_hops.append(hop_line(hop, began_ns))
        return hop

    async def recover(
        self, faults: Sequence[FaultRecord], timeout_s: float | None
    ) -> tuple[float | None, str]:
        """Wait until every node has rejoined the cluster and the observer has recorded that.

        Then check that features such as synchronous replication and WAL archiving work again.
        """
        self.request.say("waiting for all nodes to rejoin")
        self.cluster = lookup.reload(self.cluster)  # a node may have been added or removed during the run
        self.observer.look_closely()
        timeout_s = timeout_s or unscaled(self.prepared.drill.recovery_s)
        faults = await self._with_left_down(faults)
        async with self.feature_watch.sampling_ports(self.cluster):
            rejoin_s, trouble = await recover(self.cluster, timeout_s, faults)
            if trouble:
                await self._outwait_overload(faults, timeout_s)
            else:
                await _seen_following(self.observer, faults)
                has_consumers = self.feature_watch.has_consumers  # a workload alone can stop one
                if has_consumers:
                    self.request.say("waiting for the replication consumers to stream")
                if faults or has_consumers or STILL_WORKS in self.prepared.drill.checks:
                    self._features = await self.feature_watch.observe_after(self.cluster, faults)
        return rejoin_s, trouble

    async def _outwait_overload(self, faults: tuple[FaultRecord, ...], timeout_s: float) -> None:
        """Keep watching a cluster that has not recovered, so that overload cannot excuse a lasting error.

        This at most doubles the wait.
        """
        healed_ns = last_healing_ns(faults)
        if healed_ns is None:
            return
        grace_s = unscaled(recovery_grace_s(self.watch.lateness(), faults, healed_ns, now_ns()))
        if 0 < grace_s <= timeout_s:
            with contextlib.suppress(ClusterError):
                await wait_until_healthy(self.cluster, grace_s, excused_nodes(faults))

    async def _with_left_down(self, faults: Sequence[FaultRecord]) -> tuple[FaultRecord, ...]:
        """Return the faults with ``left_down`` filled in: the targets that stay down until an operator restarts them.

        The run does not wait for those nodes to rejoin. The faults are returned unchanged if the drill has operator
        actions of its own, or sets a ``rejoin_s`` limit. A script of actions that precedes every fault does not count.
        """
        drill, cluster = self.prepared.drill, self.cluster
        script = list(takewhile(lambda entry: entry.action, drill.timeline)) if drill.back_to_back else []
        if (
            not isinstance(cluster, LeavesNodesDown)
            or "rejoin_s" in drill.checks
            or any(entry.action for entry in drill.timeline[len(script) :])
        ):
            return tuple(faults)
        hit = {name for fault in faults[len(script) :] if not fault.permanent for name in fault.targets}
        down = {
            node.name
            for node in self.cluster.spec.nodes
            if node.name in hit and await cluster.awaits_operator(node.name)
        }
        return tuple(replace(fault, left_down=tuple(sorted(down & set(fault.targets)))) for fault in faults)

    def secrets(self) -> Sequence[str]:
        of_programs = [secret for program in self.load.programs.values() for secret in program.secrets]
        return [*known_secrets(self.cluster), *of_programs]

    async def judge(self, record: RunRecord, more: More | None) -> RunResult:
        """Read the data back from the cluster, check the history, and store the run."""
        if isinstance(self.cluster, WatchesSideEffects):
            await self.cluster.abort_on_side_effects(self.folder / RECORDINGS)
        lateness = self.watch.lateness(self.fault_late_s, self.observer.look_s)
        record = replace(
            record,
            faults=await self._with_left_down(record.faults),
            observations=tuple(self.observer.observations),
            waits=(*record.waits, *self._stuck_hops),
            routed=tuple(self.load.routed),
            lateness=replace(
                lateness,
                lags=tuple(sorted(lateness.lags + record.stalls)),
                stalls=record.stalls,
                disk_stalls=tuple(self._disk_probe.stalls),
            ),
            probes=self.load.probes,
            programs=tuple(self.load.programs.values()),
            features=self._features,
            other_routes=self._route_watch.results(),
        )
        self._feed.phase = "judging"
        async with keeping_probes():
            return await conclude(self.cluster, self.prepared, self.request, self.start, record, more)

    async def store_error(self, record: RunRecord, error: Exception) -> Finding:
        """Store the recordings, observations and logs, together with a finding that describes the error."""
        cluster, drill, request = self.cluster, self.prepared.drill, self.request
        what = Unjudged(
            *(drill.name, drill.title, cluster.spec, request.seed, request.replay),
            self.start.began_ns,
            self.start.started,
            cluster,
            to_document(drill),
            record.faults,
            tuple(self.observer.observations),
            record.start_ns or self.start.began_ns,
            record.end_ns,
            self.watch.lateness(),
        )
        if isinstance(error, ClusterError):
            try:
                require_sound_route(cluster, self.start.began_ns)
            except AbortedError as cause:
                error = cause
        finding = invalidate_if_overloaded(error_finding(error), what.lateness, what.faults, what.start_ns)
        await store_unjudged(self.folder, what, [finding])
        return finding


async def _seen_following(observer: Observer, faults: Sequence[FaultRecord]) -> None:
    """Wait briefly until the observer has also recorded that every node is back in service."""
    healed = [fault.healed_ns for fault in faults if fault.healed_ns is not None]
    if not healed:
        return

    async def unseen() -> str:
        seen = observer.observations
        nodes = {look.node for look in seen if look.source == "node" and look.role} - excused_nodes(faults)
        return ", ".join(node for node in nodes if back_in_service(seen, node, max(healed)) is None)

    with contextlib.suppress(ClusterError):
        await wait_for(unseen, SEEN_TIMEOUT_S, "the nodes to follow the primary")

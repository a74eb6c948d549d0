"""One drill, from a healthy cluster to a verdict.

    health ─▶ load ─▶ faults, observed ─▶ heal ─▶ stop ─▶ recovery ─▶ final read ─▶ checks ─▶ store

Whatever happens on the way, the faults are healed, the clients stopped, and what was recorded is stored.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from typing import Final

from outlast.checkers.availability.growth import Growth
from outlast.checkers.availability.outage import Outage
from outlast.checkers.availability.rejoin import back_in_service
from outlast.checkers.base import Checker, Finding, Verdict
from outlast.checkers.combined import innermost
from outlast.checkers.too_busy import excused, outage_grace_s
from outlast.clock import now_ns, seconds_between
from outlast.clusters import lookup
from outlast.clusters.observation import Observer
from outlast.config import to_document
from outlast.errors import ClusterError, ConfigError, HistoryError, TooBusyError, UnavailableError
from outlast.faults.base import Fault
from outlast.faults.registry import fault
from outlast.history.history import JSON, FaultRecord, History, excused_nodes
from outlast.history.store import RECORDINGS
from outlast.notify.notifier import notifying
from outlast.pace import unscaled
from outlast.plugins.postgres.servers.process_watch import ProcessWatch
from outlast.report.load_end import LOAD_END, LoadEnd
from outlast.run.by_hand import BY_HAND, Bystander
from outlast.run.conclude import RunRecord, RunResult, RunStart, conclude, recover
from outlast.run.live_feed import LiveFeed, announced
from outlast.run.load import Load
from outlast.run.manual_nemesis import ManualNemesis
from outlast.run.nemesis import Nemesis
from outlast.run.operator import operator
from outlast.run.own_watch import OwnWatch
from outlast.run.permanent_faults import PermanentFaults
from outlast.run.prepare import PreparedDrill
from outlast.run.recovery_watch import RecoveryWatch
from outlast.run.request import RunRequest
from outlast.run.resource_watch import ResourceWatch
from outlast.run.unjudged import Unjudged, error_finding, store_unjudged
from outlast.systems.base import Cluster, OperatedByHand
from outlast.systems.safety import within_limits
from outlast.systems.wait import wait_for, wait_until_ready
from outlast.units import NS_PER_S


async def run_drill(
    cluster: Cluster,
    prepared: PreparedDrill,
    request: RunRequest,
    *,
    injector: Callable[[str], Fault] = fault,
    nemesis: ManualNemesis | None = None,
) -> RunResult:
    """Run a drill on a cluster that is up, and store it in a new folder of the request's.

    injector: finds a fault by name; tests break one on purpose. nemesis: somebody who injects instead of the drill's
    timeline, and ends it, at the latest after its duration; it sees to an operator, too, where there is no manager.

    Raises ClusterError when the cluster is not healthy to begin with or the load never gets an acknowledgement; what
    was recorded until then is stored, as it is before any error but that of a drill which cannot run here.
    """
    drill, folder = prepared.drill, request.new_folder(prepared.drill.name)
    feed = LiveFeed(
        folder,
        folder / RECORDINGS,
        cluster.lab.name,
        drill.name,
        cluster.spec.system,
        drill.duration_s,
        announced(cluster.lab),
    )
    about: dict[str, JSON] = {"lab": cluster.lab.name, "drill": drill.name, "run": folder.name}
    async with feed.publishing(), notifying(cluster, about, request.say) as tell:
        run = _DrillRun(cluster, prepared, request, RunStart.now(folder), feed)
        try:
            async with run.permanent.held():
                result = await run.run(nemesis, injector)
        except (UnavailableError, ConfigError):
            raise
        except Exception as error:
            with contextlib.suppress(HistoryError):  # what ended the drill matters more
                finding = await run.store_error(error)
                request.say(f"what was recorded until then: {folder}")
                if isinstance(error, ClusterError) and finding.verdict is Verdict.INVALID:
                    raise TooBusyError(finding.summary, hint=error.hint) from error
            raise
        feed.phase, feed.verdict = "done", result.verdict
        tell("verdict", {"verdict": str(result.verdict), "seed": request.seed, "replay": request.replay})
    return result


STEP_DOWN_NS: Final = NS_PER_S
OUTLAST_S: Final = 2.0
"""How much longer than the longest outage that is allowed a load waits for the end of one."""
ACK_POLL_S: Final = 0.05
SEEN_TIMEOUT_S: Final = 3.0


async def outlast_outage(
    load: Load,
    checkers: Sequence[Checker],
    faults: Sequence[FaultRecord],
    usual_s: float,
    watch: OwnWatch | None = None,
) -> None:
    """Have a load go on until its writes are acknowledged again, or for longer than any outage may last.

    An acknowledgement counts that comes a while after the last healing: an old primary that is healed may still give
    one before it steps down. usual_s: what the system promises, for an outage that is measured without a limit. Where
    none is measured there is nothing to wait for. watch: on an overloaded machine the wait is longer by what overload
    can explain, since an outage that never ends is a failure.
    """
    limits = [
        usual_s if checker.limit is None else checker.limit
        for outer in checkers
        for checker in innermost(outer)
        if isinstance(checker, Outage)
    ]
    healed = [fault.healed_ns for fault in faults if fault.healed_ns is not None]
    healed += [now_ns() for fault in faults if fault.permanent]
    if not limits or not healed:
        return
    wanted_ns = max(healed) + STEP_DOWN_NS
    acks = load.last_acks()
    # An outage that is longer than it may be needs no end. The limit is the database's: no pace makes it longer.
    since_ns = min(acks.values(), default=0)
    until_ns = since_ns + int((max(limits) + OUTLAST_S) * NS_PER_S)

    def has_time() -> bool:
        late_s = seconds_between(until_ns, now_ns())
        if late_s < 0 or watch is None:
            return late_s < 0
        return late_s < outage_grace_s(watch.lateness(), tuple(faults), since_ns, until_ns)

    while any(at_ns < wanted_ns for at_ns in acks.values()) and has_time():
        await asyncio.sleep(ACK_POLL_S)
        acks = load.last_acks()


async def _seen_whole(observer: Observer, faults: Sequence[FaultRecord]) -> None:
    """Wait, not for long, until the observations show what was found: that every node follows."""
    healed = [fault.healed_ns for fault in faults if fault.healed_ns is not None]
    if not healed:
        return

    async def unseen() -> str:
        seen = observer.observations
        nodes = {look.node for look in seen if look.source == "node" and look.role} - excused_nodes(faults)
        return ", ".join(node for node in nodes if back_in_service(seen, node, max(healed)) is None)

    with contextlib.suppress(ClusterError):
        await wait_for(unseen, SEEN_TIMEOUT_S, "nodes to be seen following")


class _DrillRun:
    """One drill under way. acts: what an operator did, where a system has no manager."""

    def __init__(
        self, cluster: Cluster, prepared: PreparedDrill, request: RunRequest, start: RunStart, feed: LiveFeed
    ) -> None:
        self._cluster = cluster
        self._prepared = prepared
        self._request = request
        self._start = start
        self._feed = feed
        self._acts: list[JSON] = []
        self._observer = Observer(cluster)
        self._watch = OwnWatch()
        self._resources = ResourceWatch(cluster)
        self._processes = ProcessWatch(cluster)
        self._nemesis: Nemesis | ManualNemesis | Bystander | None = None
        self._recovery: RecoveryWatch | None = None
        self._start_ns = 0
        self.permanent = PermanentFaults(cluster, prepared.drill, request.say)

    async def store_error(self, error: Exception) -> Finding:
        """Store what there is of a run that ended with an error, and return the finding on it. Raises HistoryError."""
        cluster, drill, request = self._cluster, self._prepared.drill, self._request
        what = Unjudged(
            *(drill.name, drill.title, cluster.spec, request.seed, request.replay),
            self._start.began_ns,
            self._start.started,
            cluster,
            to_document(drill),
            tuple(self._nemesis.records) if self._nemesis is not None else (),
            tuple(self._observer.observations),
            self._start_ns or self._start.began_ns,
            now_ns(),
            self._watch.lateness(),
        )
        finding = excused(error_finding(error), what.lateness, what.faults, what.start_ns)
        await store_unjudged(self._start.folder, what, [finding])
        return finding

    async def run(self, manual: ManualNemesis | None, injector: Callable[[str], Fault]) -> RunResult:
        """Run it to its end."""
        cluster, prepared, say = self._cluster, self._prepared, self._request.say
        drill = prepared.drill
        say("waiting for a healthy cluster")
        async with self._watch.running():
            await wait_until_ready(cluster, unscaled(drill.settle_s))
        load = Load(cluster, self._start.folder / RECORDINGS, self._request.seed)
        observer = self._observer
        nemesis = self._nemesis = self._nemesis_for(manual, injector, load)
        start_ns = end_ns = 0
        complete = False
        attended = operator(cluster, self._note_act) if manual is None else contextlib.nullcontext()
        async with self._watch.running(), observer.running(), self._processes.running(), attended:
            try:
                say("starting the load")
                start_ns = await load.start(drill.workloads(), drill.level, prepared.route)
                self._start_ns = start_ns
                end_ns = start_ns + int(drill.duration_s * NS_PER_S)
                nemesis.begin(start_ns)
                self._feed.begin(start_ns, nemesis.records)
                async with self._sampled(load):
                    timeline = self._timeline(nemesis, load, end_ns)
                    await within_limits(cluster, self._start.folder / RECORDINGS, timeline)
                overtime = outlast_outage(
                    load, prepared.checkers, nemesis.records, cluster.model.outage_s, self._watch
                )
                await within_limits(cluster, self._start.folder / RECORDINGS, overtime)
                complete = True
            finally:
                end_ns = now_ns()
                self._feed.end(end_ns)
                await asyncio.shield(load.stop())
            say("waiting for every node to be back")
            cluster = lookup.reload(cluster)  # a node may have been added, or removed, under load
            observer.look_closely()
            rejoin_s, trouble = await recover(cluster, unscaled(drill.recovery_s), nemesis.records)
            if not trouble:
                await _seen_whole(observer, nemesis.records)
        record = RunRecord(
            tuple(nemesis.records),
            tuple(observer.observations),
            start_ns,
            end_ns,
            complete,
            rejoin_s,
            trouble,
            tuple(load.routed),
            self._watch.lateness(nemesis.late_s, observer.look_s),
            tuple(self._resources.samples),
            waits=self._processes.lines(),
            probes=load.probes,
        )
        self._feed.phase = "judging"
        return await conclude(
            cluster, prepared, self._request, self._start, record, lambda history: ([], self._notes(history))
        )

    def _nemesis_for(
        self, manual: ManualNemesis | None, injector: Callable[[str], Fault], load: Load
    ) -> Nemesis | ManualNemesis | Bystander:
        """Return whoever injects the faults: the caller, the user by hand, or the drill's timeline."""
        cluster, plan, say = self._cluster, self._prepared.plan, self._request.say
        if manual is not None:
            manual.operator_acted = self._note_act
            return manual
        if self._prepared.drill.name == BY_HAND and not plan:
            return Bystander(cluster, self._observer, load, say)
        return Nemesis(
            cluster, plan, self._request.seed, say, injector, self.permanent.keep, self._observer.latest
        )

    async def _timeline(self, nemesis: Nemesis | ManualNemesis | Bystander, load: Load, end_ns: int) -> None:
        """Run the timeline until end_ns, or until recovery if the drill asks for that."""
        drill, say = self._prepared.drill, self._request.say
        if drill.until == "recovered" and isinstance(nemesis, Nemesis):
            say(f"load until recovery, for at most {drill.duration_s:g} s")
            self._recovery = RecoveryWatch(self._cluster, self._observer, load.last_acks)
            await nemesis.run(end_ns, self._recovery.wait)
        else:
            say(f"load for {drill.duration_s:g} s")
            await nemesis.run(end_ns)

    def _sampled(self, load: Load) -> contextlib.AbstractAsyncContextManager[None]:
        """Return what samples the members' resources, where a check needs them."""
        if any(isinstance(checker, Growth) for checker in self._prepared.checkers):
            return self._resources.running(load, self._prepared.drill.duration_s)
        return contextlib.nullcontext()

    def _note_act(self, act: str) -> None:
        """Note what an operator does, and tell of it."""
        self._acts.append(f"{seconds_between(self._start.began_ns, now_ns()):.1f} s: {act}")
        self._request.say(act)

    def _notes(self, history: History) -> dict[str, JSON]:
        notes: dict[str, JSON] = {}
        if isinstance(self._cluster, OperatedByHand):
            notes["operator"] = list(self._acts)
        if isinstance(self._nemesis, Nemesis):
            watch = self._recovery
            notes[LOAD_END] = LoadEnd(
                "recovered" if watch is not None and watch.recovered else "duration",
                round(seconds_between(history.start_ns, history.end_ns), 3),
                self._prepared.drill.duration_s,
                None if watch is None else watch.missing or None,
            ).to_document()
        return notes

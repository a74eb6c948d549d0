"""The end of a run, whatever drove it: recovery, the final read, the checks, the store.

    record ─▶ recovered ─▶ read back ─▶ judged ─▶ stored

A drill and a soak end alike, so that both are checked and reported again alike.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from outlast.checkers._lab_differences import difference_findings, unless_lacking
from outlast.checkers.availability.rejoin import last_healing_ns, whole_again_s
from outlast.checkers.base import Checker, Finding, Verdict, run_checker, worst
from outlast.checkers.definition import LIMITS, definition_of
from outlast.checkers.fast_forward import with_fast_forward
from outlast.checkers.fault_effects import unless_unhealed
from outlast.checkers.too_busy import AsPlanned, excused
from outlast.clock import now_ns, seconds_between, seconds_until, timestamp
from outlast.clusters.stopped_members import start_stopped
from outlast.clusters.versions import postgres_version, versions
from outlast.clusters.wholeness import wait_until_whole
from outlast.config import DrillSpec, to_document
from outlast.config.stored import stored_nodes
from outlast.errors import ClusterError
from outlast.history._connections import read_attempts
from outlast.history._lab_differences import LAB_GAP
from outlast.history.changes import read_changes
from outlast.history.differences import DIFFERENCES
from outlast.history.fast_forward import FAST_FORWARD
from outlast.history.history import (
    JSON,
    FaultRecord,
    FinalRead,
    History,
    NodeObservation,
    ResourceSample,
    Said,
    excused_nodes,
)
from outlast.history.lateness import Lateness
from outlast.history.reading import read_ops
from outlast.history.store import RECORDINGS, RunDocument, save_run
from outlast.pace import scaled
from outlast.report.findings import finding_document
from outlast.report.postgresql_version import UPGRADED_FROM
from outlast.report.run_report import RunReport, run_report
from outlast.routes.registry import outage_model
from outlast.run._stored_configuration import without_secrets
from outlast.run.cause_rules import diagnostician_for, explained_again, logged_lines
from outlast.run.checks import Terms, make_checkers, measured_availability, not_installed
from outlast.run.collected_logs import collect_logs
from outlast.run.differences import differences
from outlast.run.final_read import final_reader, read_restored
from outlast.run.node_logs import store_logs
from outlast.run.operator import operator_actions
from outlast.run.prepare import PreparedDrill, prepared_again, priorities
from outlast.run.request import RunRequest
from outlast.run.stated_limits import unjudged_limits
from outlast.systems.base import Cluster
from outlast.systems.remote import require_sound_route
from outlast.workloads import WORKLOADS
from outlast.workloads._programs import ProgramRun, RunsProgram
from outlast.workloads.config import WorkerConfig

CHECK_TIMEOUT_S: Final = 120.0


@dataclass(frozen=True, slots=True)
class RunResult:
    """A run that has ended: what is stored of it, and where."""

    history: History
    document: RunDocument
    folder: Path

    @property
    def verdict(self) -> Verdict:
        """The run's verdict."""
        return Verdict(self.document.verdict)

    def report(self) -> RunReport:
        """Return the run as reports show it. O(ops)."""
        return run_report(self.history, self.document, self.folder)


@dataclass(frozen=True, slots=True)
class RunStart:
    """Where and when a run began. began_ns: monotonic; started: wall time."""

    folder: Path
    began_ns: int
    started: str

    @classmethod
    def now(cls, folder: Path) -> RunStart:
        """Return the start of a run that begins now and is stored in folder."""
        return cls(folder, now_ns(), timestamp())


@dataclass(frozen=True, slots=True)
class RunRecord:
    """What was done to a cluster and seen of it until the load had stopped and it was given time to recover.

    start_ns, end_ns: of the load, monotonic. complete: whether it ran as long as it should. rejoin_s, trouble: as
    ``recover`` returns them. routed: the first worker of each workload. lateness: of the tool itself.
    waits: what PostgreSQL's processes were seen to wait for.
    """

    faults: tuple[FaultRecord, ...]
    observations: tuple[NodeObservation, ...]
    start_ns: int
    end_ns: int
    complete: bool
    rejoin_s: float | None
    trouble: str
    routed: tuple[WorkerConfig, ...] = ()
    lateness: Lateness | None = None
    resources: tuple[ResourceSample, ...] = ()
    waits: tuple[Said, ...] = ()
    probes: tuple[int, ...] = ()
    _programs: tuple[ProgramRun, ...] = ()


More = Callable[[History], tuple[list[Finding], dict[str, JSON]]]
"""From a run's history to findings and notes beyond those of its drill."""


async def conclude(
    cluster: Cluster,
    prepared: PreparedDrill,
    request: RunRequest,
    start: RunStart,
    record: RunRecord,
    more: More | None = None,
) -> RunResult:
    """Read everything back, judge the history, and store the run in start.folder."""
    drill, say = prepared.drill, request.say
    prepared = prepared_again(prepared, cluster)
    say("reading the data back")
    final, trouble = await _read(cluster, drill, record, start.folder)
    require_sound_route(cluster, record.start_ns)
    restored = await read_restored(cluster, drill, record.faults, say)
    logs = await _stored_logs(cluster, start.folder, record)
    said = await asyncio.to_thread(logged_lines, cluster, record.start_ns, record.faults, record.waits, logs)
    say("checking the history")
    history = History(
        replace(await asyncio.to_thread(read_ops, start.folder / RECORDINGS), probes=record.probes),
        record.faults,
        record.observations,
        final,
        record.start_ns,
        record.end_ns,
        record.complete,
        restored,
        record.lateness,
        said=said,
        changes=await asyncio.to_thread(read_changes, start.folder),
        connections=await asyncio.to_thread(read_attempts, start.folder),
        resources=record.resources,
        operator_actions=operator_actions(cluster, record.start_ns),
    )
    for program in record._programs:
        history = await program.completed(history)
    model = outage_model(cluster, prepared.route)
    document = RunDocument(
        name=drill.name,
        system=cluster.spec.system,
        profile="" if cluster.spec.traits.runs_user_files else cluster.spec.profile,
        seed=request.seed,
        replay=request.replay,
        started=start.started,
        cluster=to_document(cluster.spec)
        | ({"accept_differences": True} if request.accept_differences else {}),
        drill=to_document(drill),
        versions=await versions(cluster) | _upgraded_from(prepared, cluster),
        plan=tuple(step.to_document() for step in prepared.plan),
        notes={
            "title": drill.title,
            "sync": cluster.spec.sync,
            "route": prepared.route,
            "duration_s": None,
            "availability": await asyncio.to_thread(measured_availability, drill, history),
            "rejoin_s": _rejoin_s(history, record),
            "model_s": model.outage_s,
            "model": model.reason,
            "relink_s": model.relink_s,
            "fails_over": model.fails_over,
            DIFFERENCES: [
                one.to_document() for one in await asyncio.to_thread(differences, cluster, prepared)
            ],
            **logs,
        },
    )
    findings = [Finding("recovery", Verdict.FAIL, trouble)] if trouble else []
    return await judge_and_store(
        history, document, prepared.checkers, start, lambda told: (findings, {}), more
    )


async def _stored_logs(cluster: Cluster, folder: Path, record: RunRecord) -> dict[str, JSON]:
    """Store the cluster's logs, and return the run's notes about them."""
    notes = await collect_logs(cluster, folder, record.start_ns, record.faults)
    await asyncio.to_thread(store_logs, cluster, folder)
    return {**notes, **getattr(cluster, "_run_notes", {})}


def _upgraded_from(prepared: PreparedDrill, cluster: Cluster) -> dict[str, str]:
    """Return the entry of a run's versions for the PostgreSQL that it began with, if the drill changed that."""
    before = postgres_version(prepared.spec)
    return {UPGRADED_FROM: before} if before and before != postgres_version(cluster.spec) else {}


async def judge_and_store(
    history: History, document: RunDocument, checkers: Sequence[Checker], start: RunStart, *more: More | None
) -> RunResult:
    """Run the checkers on a history and store both in start.folder. document: without its findings and verdict."""
    document = without_secrets(document)
    findings = [
        await asyncio.to_thread(run_checker, checker, history, scaled(CHECK_TIMEOUT_S))
        for checker in checkers
    ]
    notes = {**document.notes, "duration_s": round(seconds_between(start.began_ns, now_ns()), 3)}
    for add in filter(None, more):
        added, noted = add(history)
        findings += added
        notes |= noted
    stated = document.drill.get("checks")
    findings += unjudged_limits(stated if isinstance(stated, dict) else {}, [each.name for each in findings])
    findings = _in_context(findings, history, document) + difference_findings(document.cluster)
    document = replace(
        document,
        verdict=worst(finding.verdict for finding in findings),
        findings=tuple(finding_document(finding) for finding in findings),
        notes=notes,
    )
    await asyncio.to_thread(save_run, start.folder, history, document)
    return RunResult(history, document, start.folder)


def _in_context(findings: Sequence[Finding], history: History, document: RunDocument) -> list[Finding]:
    """Return the findings with their causes, those invalid that our own slowness may have made, and what else it has
    spoilt. Overload never excuses a finding whose cause it cannot produce."""
    requested = document.drill.get(FAST_FORWARD) is True
    findings = with_fast_forward([*map(_directed, findings)], history, requested=requested)
    findings = [unless_unhealed(finding, history) for finding in findings]
    planned = run_checker(AsPlanned(), history, CHECK_TIMEOUT_S)
    diagnostician = diagnostician_for(document)
    model_s = float(str(document.notes.get("model_s") or 0))
    judged = [
        each
        if each.cause is not None and each.cause.permanent
        else excused(each, history.lateness, history.faults, history.start_ns, history, model_s)
        for each in (diagnostician.explained(finding, history) for finding in findings)
    ]
    judged = [unless_lacking(each, document.cluster, document.notes.get(LAB_GAP)) for each in judged]
    return judged if planned.verdict is Verdict.PASS else [*judged, diagnostician.explained(planned, history)]


def _directed(finding: Finding) -> Finding:
    """Return a finding with the direction that its limit declares, so that its margin has the right sign."""
    limit = definition_of(finding.name).limit
    return replace(finding, at_least=True) if limit and limit.at_least and finding.limit else finding


def judge_again(
    history: History,
    document: RunDocument,
    drill: DrillSpec,
    deadline: int | None = None,
    warn: Callable[[str], None] = lambda _: None,
) -> RunDocument:
    """Return the document of a stored run with its findings made again from its history.

    Args:
        history: The run's.
        document: The run's. It keeps the findings that cannot be made again.
        drill: Whose checks judge it.
        deadline: Monotonic ns, for all checkers together. Without one, each has CHECK_TIMEOUT_S.
        warn: Is given a line for each workload or check that is no longer installed.
    """
    if document.notes.get("model_s") is None:  # it ended before it could be checked
        return document
    if lacking := not_installed(drill):
        warn(
            f"not installed: {', '.join(lacking)}; showing the stored verdict without checking the run again"
        )
        return document
    for name in [name for name in drill.checks if name not in LIMITS]:
        warn(f"the check for {name} is not installed; showing its stored result")
    drill = replace(drill, checks={name: limit for name, limit in drill.checks.items() if name in LIMITS})
    model_s = float(str(document.notes.get("model_s")))
    relink_s = float(str(document.notes.get("relink_s", 0.0)))  # runs of older versions have none
    ranks: Mapping[str, int] = {}
    if drill.checks.get("by_priority", False):
        ranks = priorities(stored_nodes(document.cluster, f"the cluster of {document.name}"))
    fails_over = bool(document.notes.get("fails_over", True))
    terms = Terms(drill, model_s, len(document.plan), ranks, relink_s, fails_over=fails_over)
    checkers = make_checkers(terms)
    if not history.programs and any(isinstance(WORKLOADS[name], RunsProgram) for name in drill.workload):
        # Earlier releases did not record what the default checks of a program need.
        stored = {finding["name"] for finding in document.findings}
        checkers = tuple(
            one for one in checkers if one.name in stored or definition_of(one.name).key in drill.checks
        )
    findings = [_run_until(checker, history, deadline) for checker in checkers]
    findings += unjudged_limits(drill.checks, [finding.name for finding in findings])
    findings = _in_context(findings, history, document)
    # What only the live cluster could tell is kept as it was found.
    made = {finding.name for finding in findings}
    kept = [
        explained_again(finding, history, document)
        for finding in document.findings
        if finding["name"] not in made
    ]
    verdict = worst(
        [finding.verdict for finding in findings] + [Verdict(str(finding["verdict"])) for finding in kept]
    )
    return replace(
        document, verdict=verdict, findings=(*(finding_document(finding) for finding in findings), *kept)
    )


def _run_until(checker: Checker, history: History, deadline: int | None) -> Finding:
    left_s = scaled(CHECK_TIMEOUT_S) if deadline is None else seconds_until(deadline)
    if left_s <= 0:
        return Finding(
            checker.name,
            Verdict.UNKNOWN,
            "not checked before the deadline; increase --deadline to allow more time",
        )
    return run_checker(checker, history, left_s)


def _rejoin_s(history: History, record: RunRecord) -> float | None:
    """Return the seconds from the last healing to a whole cluster: as they were observed from the healing on, else as
    they were when the load had ended, which is no earlier."""
    observed = whole_again_s(history)
    if record.rejoin_s is None or observed is None:
        return record.rejoin_s
    return round(min(observed, record.rejoin_s), 3)


async def recover(
    cluster: Cluster, timeout_s: float, faults: Sequence[FaultRecord]
) -> tuple[float | None, str]:
    """Wait until the cluster is whole; returns the seconds from the last healing to its end, and what is missing.

    First every host starts what belongs on it and does not run, as a machine does that boots: a watchdog may have
    reset one, and nothing else restarts what a fault has killed, even by way of another. That is the operator
    action ``start``. Members with a fault that is never healed are left as they are, and are not waited for.
    """
    healed_ns, excused_members = last_healing_ns(faults), excused_nodes(faults)
    try:
        for member in cluster.spec.members():
            host = cluster.lab.hosts.get(member.name)
            if host is not None and host.is_on and member.name not in excused_members:
                await start_stopped(cluster, member.name)
        await wait_until_whole(cluster, timeout_s, excused_members)
    except ClusterError as error:
        return None, error.message
    return (None if healed_ns is None else round(seconds_between(healed_ns, now_ns()), 3)), ""


async def _read(
    cluster: Cluster, drill: DrillSpec, record: RunRecord, folder: Path
) -> tuple[FinalRead | None, str]:
    """Return the final read, and what is wrong with the cluster: "" when nothing is."""
    try:
        final = await final_reader(
            cluster,
            drill,
            record.routed,
            folder,
            recovered=not record.trouble,
            excused=excused_nodes(record.faults),
        ).read()
    except ClusterError as error:
        return None, record.trouble or error.message
    seen = {seen.node for seen in record.observations if seen.source == "node"}
    removed = seen - {node.name for node in cluster.spec.nodes}
    return replace(final, removed=tuple(sorted(removed))), record.trouble

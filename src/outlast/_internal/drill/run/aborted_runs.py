"""Stores runs that ended before their history could be checked, so that every failure leaves a record.

Examples are a workload that never got an acknowledgement, a check written in code that found a problem, and
an error in Outlast. Each is stored as a run document with its findings, together with whatever was recorded
and the logs of every node.
"""

from __future__ import annotations

import asyncio
import time
import traceback
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.config import ClusterSpec, to_document
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import AbortedError, ClusterError, HistoryError, OutlastError, TooBusyError
from outlast._internal.drill.run.cause_rules import diagnostician_for, logged_lines
from outlast._internal.drill.run.collected_logs import collect_logs
from outlast._internal.drill.run.node_logs import store_logs
from outlast._internal.drill.run.operator import operator_actions
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.drill.run.stored_configuration import without_secrets
from outlast._internal.lab.clusters.versions import postgres_version
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.results.checkers.base import Finding, Verdict, worst
from outlast._internal.results.checkers.lab_differences import difference_findings
from outlast._internal.results.history.history import FaultRecord, History, LogExcerpt, NodeObservation
from outlast._internal.results.history.lateness import Lateness
from outlast._internal.results.history.log_text import START_TIME_NS
from outlast._internal.results.history.op import Ops
from outlast._internal.results.history.reading import read_ops, recordings
from outlast._internal.results.history.sketch import sketch
from outlast._internal.results.history.store import RECORDINGS, RunDocument, save_run
from outlast._internal.results.report.findings import CheckResult, finding_document
from outlast._internal.results.report.postgresql_version import RAN, PostgresqlVersion
from outlast._internal.results.report.suite_report import CodeCheckReport


@dataclass(frozen=True, slots=True)
class Unjudged:
    """The data needed to store a run that ended before its history could be checked.

    Attributes:
        began_ns: The monotonic time at which the run began.
        cluster: The cluster, or None if no cluster was started.
        drill: The drill as JSON, or {} if the run has no drill, like a suite test that is written in Python.
        start_ns: When the workload started. It is 0 or ``began_ns`` if it never did.
        end_ns: When the workload ended, or 0.
        lateness: Measurements of how much this machine's load delayed Outlast.
    """

    name: str
    title: str
    spec: ClusterSpec
    seed: int
    replay: str
    began_ns: int
    started: str
    cluster: Cluster | None = None
    drill: Mapping[str, JSON] = field(default_factory=dict)
    faults: tuple[FaultRecord, ...] = ()
    observations: tuple[NodeObservation, ...] = ()
    start_ns: int = 0
    end_ns: int = 0
    lateness: Lateness | None = None

    @property
    def versions(self) -> dict[str, str]:
        """The started cluster's PostgreSQL version, if any, as an entry for the run's ``versions``."""
        version = None if self.cluster is None else postgres_version(self.cluster.spec)
        return {RAN: version} if version else {}


def error_finding(error: Exception) -> Finding:
    """Return a finding for the error that ended a run.

    The verdict is ``fail`` if the cluster misbehaved. It is ``invalid`` if Outlast or its lab failed, because
    that proves nothing about the cluster.
    """
    if isinstance(error, AbortedError | TooBusyError):
        return Finding("experiment", Verdict.INVALID, error.message)
    if isinstance(error, ClusterError):
        return Finding("experiment", Verdict.FAIL, error.message)
    if isinstance(error, OutlastError):
        return Finding("experiment", Verdict.INVALID, f"Outlast or its lab failed: {error.message}")
    place = traceback.extract_tb(error.__traceback__)[-1]
    where = f"{Path(place.filename).name}, {place.name}, line {place.lineno}"
    return Finding(
        "experiment", Verdict.INVALID, f"internal error in Outlast: {type(error).__name__}: {error} ({where})"
    )


async def code_report(what: Unjudged, findings: Sequence[Finding], request: RunRequest) -> CodeCheckReport:
    """Return the report for a suite test that is written in Python and records no workload.

    Unless the test passed, its result is also stored as a run.
    """
    if request.accept_differences:
        what = replace(what, spec=replace(what.spec, accept_differences=True))
    findings = [*findings, *difference_findings(to_document(what.spec))]
    report = CodeCheckReport(
        drill=what.name,
        title=what.title,
        system=what.spec.system,
        profile=what.spec.profile,
        sync=what.spec.sync,
        verdict=worst(finding.verdict for finding in findings),
        seed=what.seed,
        replay=what.replay,
        started=what.started,
        duration_s=round(seconds_between(what.began_ns, now_ns()), 3),
        checks=tuple(CheckResult.of(finding) for finding in findings),
        postgresql=PostgresqlVersion.of(what.versions, to_document(what.spec)),
        lab_differences=what.spec.differences,
    )
    if report.verdict is Verdict.PASS:
        return report
    try:
        folder = request.new_folder(what.name)
        stored = await store_unjudged(folder, what, findings)
    except (OSError, OutlastError) as error:
        request.say(f"{what.name}: cannot store the results: {error}")
        return report
    return replace(report, store=str(folder), checks=tuple(map(CheckResult.from_document, stored.findings)))


async def store_unjudged(folder: Path, what: Unjudged, findings: Sequence[Finding]) -> RunDocument:
    """Store the run and its findings in ``folder``. Raises HistoryError if it cannot be written."""
    document = RunDocument(
        name=what.name,
        system=what.spec.system,
        profile=what.spec.profile,
        seed=what.seed,
        replay=what.replay,
        started=what.started,
        verdict=worst(finding.verdict for finding in findings),
        cluster=to_document(what.spec),
        drill=what.drill,
        versions=what.versions,
        notes={
            "title": what.title,
            "sync": what.spec.sync,
            "duration_s": round(seconds_between(what.began_ns, now_ns()), 3),
        },
    )
    document = without_secrets(document)
    since_ns = what.start_ns or what.began_ns
    said: tuple[LogExcerpt, ...] = ()
    if what.cluster is not None:
        logs = await collect_logs(what.cluster, folder, since_ns, what.faults)
        start_time_ns = time.time_ns() - now_ns() + what.start_ns
        document = replace(document, notes={**document.notes, **logs, START_TIME_NS: start_time_ns})
        await asyncio.to_thread(store_logs, what.cluster, folder)
        said = await asyncio.to_thread(logged_lines, what.cluster, what.start_ns, what.faults, (), logs)
    history = History(
        await asyncio.to_thread(recorded_ops, folder / RECORDINGS),
        what.faults,
        what.observations,
        None,
        what.start_ns,
        what.end_ns,
        complete=False,
        lateness=what.lateness,
        said=said,
        operator_actions=() if what.cluster is None else operator_actions(what.cluster, since_ns),
    )
    diagnostician = diagnostician_for(document)
    # Diagnose only the findings that have no cause yet. A suite test written in Python may have set one itself.
    explained = (
        finding if finding.cause else diagnostician.explained(finding, history) for finding in findings
    )
    document = replace(document, findings=tuple(map(finding_document, explained)))
    await asyncio.to_thread(save_run, folder, history, document)
    return document


def recorded_ops(folder: Path) -> Ops:
    """Return the recorded operations. The result is empty if there are none or they cannot be read."""
    try:
        return read_ops(folder) if folder.is_dir() and recordings(folder) else sketch("")
    except HistoryError:
        return sketch("")

"""Runs a suite of tests, and combines their results into one verdict.

The tests run in this order: checks (Python functions), drills, and cases (drills with their own settings).

The suite continues whatever happens in a test. If a test runs and does not pass, its results are stored. A drill that
finds a known weakness of the system passes, and reports what it found. A test that needs a missing capability, fault
or privilege is skipped with that reason, usually before its lab starts. Each result goes to the suite's journal before
it is shown, and ``judge_suite`` gives the verdict.

Tests that need the same cluster share one lab, until a test does not pass or leaves the lab unhealthy. With
``--lab``, all tests run on that lab.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_between, timestamp
from outlast._internal.base.config import (
    ClusterSpec,
    DrillSpec,
    load_cluster,
    split_overrides,
)
from outlast._internal.base.config.data_paths import require_loaded
from outlast._internal.base.config.imported import with_replacements
from outlast._internal.base.config.loader import load_drill_to_run
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.base.extras import MissingExtraError
from outlast._internal.base.interruption import (
    accept_interruption,
    finish_despite_interruption,
    postpone_interruption,
)
from outlast._internal.base.registry import default_system
from outlast._internal.base.secrets import redacted_command
from outlast._internal.drill.run.aborted_runs import Unjudged, code_report, error_finding
from outlast._internal.drill.run.checks import missing_checker_extra
from outlast._internal.drill.run.drill import run_drill
from outlast._internal.drill.run.operator import operator
from outlast._internal.drill.run.overload_monitor import OverloadMonitor
from outlast._internal.drill.run.preflight import preflight
from outlast._internal.drill.run.prepare import PlannedDrill, plan_drill, prepare_drill
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.experiments.suites.applicability import (
    NEEDS_OWN_CLUSTER,
    planned_subject,
    require_runnable,
    subject,
)
from outlast._internal.experiments.suites.definition import (
    Stage,
    Suite,
    SuiteCheck,
    expect,
    load_suite,
    suite_names,
)
from outlast._internal.experiments.suites.expected import Case, Expected, expected_of, judged
from outlast._internal.experiments.suites.fast_forward import (
    asks_for_fast_forward,
    in_real_time,
    refusal,
    without_fast_forward,
)
from outlast._internal.experiments.suites.labs import SuiteLabs
from outlast._internal.lab.clusters import lifecycle, lookup
from outlast._internal.lab.interfaces.registry import is_external
from outlast._internal.lab.interfaces.safety import ConfinesLoad, WatchesSideEffects
from outlast._internal.lab.interfaces.service import SERVICES, with_kinds
from outlast._internal.lab.interfaces.supervisor import require_lab_tasks
from outlast._internal.lab.interfaces.wait import wait_until_ready
from outlast._internal.lab.routes.registry import with_route
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.causes.cause import Cause
from outlast._internal.results.checkers.overload import figures, invalidate_if_overloaded
from outlast._internal.results.history.assessment_store import in_use
from outlast._internal.results.history.lateness import Lateness
from outlast._internal.results.history.store import is_stored, load_run
from outlast._internal.results.report.run_report import RunReport, run_report
from outlast._internal.results.report.suite_record import (
    PlannedTest,
    SuitePlan,
    SuiteRecord,
    report_suite,
    start_journal,
    unfinished_tests,
)
from outlast._internal.results.report.suite_report import (
    CodeCheckReport,
    MemberReport,
    SkippedReport,
    SuiteReport,
)

__all__ = [
    "Stage",
    "Suite",
    "SuiteCheck",
    "expect",
    "load_suite",
    "run_suite",
    "skipped_report",
    "suite_names",
]

WHOLE_TIMEOUT_S: Final = 120.0
_WEAKNESS_OF: Final = "this test applies only to "


async def run_suite(
    suite: Suite, request: RunRequest, shown: Callable[[MemberReport], None] = lambda _member: None
) -> SuiteReport:
    """Run a suite and return its report.

    If the task is cancelled, this removes the suite's labs and returns the results so far. The interrupted test is
    ``unknown``.

    Args:
        shown: Called with each test's report as soon as the test has ended.

    Raises:
        ConfigError: A setting is invalid.
        MissingExtraError: Every test needs an optional dependency that is not installed.
    """
    began, started = now_ns(), timestamp()
    of_drill = _on_own_system if suite.own_systems else _member
    members = [of_drill(name, suite, request) for name in suite.drills] + [
        _of_case(case, suite, request) for case in suite.cases
    ]
    members = _with_fast_forward(members, suite, request)
    spec = members[0].spec if members and not suite.checks else _cluster(request, suite, None)
    specs = {check: _cluster_of_check(check, suite, request, spec) for check in suite.checks}
    _refuse_without_extras(list(specs.values()), members, request)
    labs = SuiteLabs(suite.name, request)

    async def of_member(member: _Member) -> MemberReport:
        return judged(await _drill(member, suite, labs, request), member.expected)

    turns = [
        _Turn(check.name, check.title, own, partial(_check, check, own, suite, labs, request))
        for check, own in specs.items()
    ]
    turns += [_Turn(member.name, member.title, member.spec, partial(of_member, member)) for member in members]
    tests = tuple(PlannedTest(turn.name, turn.title) for turn in turns)
    plan = SuitePlan(suite.name, suite.title, spec.system, request.seed, request.replay, started, tests)
    folder = request.new_folder(f"suite-{suite.name}")
    journal = start_journal(folder, plan)
    reports: list[MemberReport] = []

    def show(report: MemberReport) -> None:
        reports.append(report)
        shown(report)

    def record(report: MemberReport) -> None:
        journal.append(SuiteRecord.of(report))
        show(report)

    with in_use(folder):  # keeps `outlast clean` away between two labs
        ended = await _run_turns(turns, labs, request, record)
    for test in unfinished_tests(plan, journal.records):
        show(SkippedReport(test.name, test.title, "the suite ended before this test started"))
    if labs.trouble:
        findings = [expect("removed", False, trouble) for trouble in labs.trouble]
        title = "Every lab is removed completely"
        record(await _code_report("labs", title, spec, findings, now_ns(), labs, request))
    duration_s = round(seconds_between(began, now_ns()), 3)
    return replace(report_suite(plan, journal), members=tuple(reports), ended=ended, duration_s=duration_s)


async def _run_turns(
    turns: Sequence[_Turn], labs: SuiteLabs, request: RunRequest, record: Callable[[MemberReport], None]
) -> str | None:
    """Run and record each test, and remove the labs. Return why the suite ended early, or None."""
    running: _Turn | None = None
    begun = now_ns()
    try:
        for turn in turns:
            running = turn
            begun = now_ns()
            report = await turn.run()
            record(report)
            running = None
            await asyncio.sleep(0)  # a postponed interruption must arrive here, and not in the lab's removal
            if _has_spoiled_lab(report):
                await labs.drop()
        await labs.drop()
    except asyncio.CancelledError:
        accept_interruption()
        if running is None:
            return "ended early: interrupted"
        cause = Cause("interrupted", "The suite was stopped, which says nothing about the cluster.")
        finding = Finding("ended_early", Verdict.UNKNOWN, "interrupted before it finished", cause=cause)
        record(await _code_report(running.name, running.title, running.spec, [finding], begun, labs, request))
        return f"ended early: interrupted during {running.name}"
    finally:
        await labs.drop()
    return None


def _has_spoiled_lab(report: MemberReport) -> bool:
    """Return whether a test's own run did not pass, even if it was expected to fail."""
    if isinstance(report, SkippedReport):
        return False
    verdict = report.verdict
    if report.expectation is not None and report.expectation.run is not None:
        verdict, _checks = report.expectation.run
    return verdict is not Verdict.PASS


def _refuse_without_extras(
    check_specs: Sequence[ClusterSpec], members: Sequence[_Member], request: RunRequest
) -> None:
    """Raise MissingExtraError if every test would be skipped because an optional dependency is not installed."""
    of_lab = lifecycle.missing_extra if request.lab is None else lambda _spec: None
    errors = [of_lab(spec) for spec in check_specs]
    errors += [of_lab(member.spec) or missing_checker_extra(member.planned.drill) for member in members]
    if errors and errors[0] is not None and all(errors):
        raise errors[0]


@dataclass(frozen=True, slots=True)
class _Turn:
    """One test of a suite. Calling ``run`` runs the test and returns its report."""

    name: str
    title: str
    spec: ClusterSpec
    run: Callable[[], Awaitable[MemberReport]]


@dataclass(frozen=True, slots=True)
class _Member:
    """A test of a suite that runs a drill, with the drill planned and its cluster chosen.

    Attributes:
        source: The preset or cluster file, for the replay command.
        sets: The overrides for both the cluster and the drill.
        elsewhere: Why the test must be skipped, or "" if planning found no reason.
    """

    name: str
    title: str
    planned: PlannedDrill
    spec: ClusterSpec
    source: str
    sets: tuple[str, ...]
    expected: Expected | None
    elsewhere: str = ""


def _member(name: str, suite: Suite, request: RunRequest) -> _Member:
    drill = load_drill_to_run(name, request.drill_overrides)
    spec, elsewhere = _cluster(request, suite, drill), ""
    if request.lab is None:
        spec, elsewhere = _routed(spec, drill)
    elif is_external(spec) and "nodes" in drill.cluster.settings:
        elsewhere = "this test defines its own nodes, so it cannot run on an attached cluster"
    planned = plan_drill(drill, None)
    sets = (*suite.settings, *request.cluster_overrides, *request.drill_overrides)
    source = request.system or suite.system or drill.cluster.preset or spec.system
    return _Member(name, drill.title, planned, spec, source, sets, expected_of(name, spec), elsewhere)


def _with_fast_forward(members: list[_Member], suite: Suite, request: RunRequest) -> list[_Member]:
    """Turn fast-forward off for the tests that do not support it. Raises ConfigError if no test supports it."""
    if not asks_for_fast_forward(request.drill_overrides):
        return members
    reasons = [refusal(member.planned.drill, member.spec, member.expected) for member in members]
    if all(reasons):
        raise ConfigError(
            next(filter(None, reasons), "it has no drills"), file="the suite has no drills to fast-forward"
        )
    return [
        member
        if reason is None
        else replace(member, planned=in_real_time(member.planned), sets=without_fast_forward(member.sets))
        for member, reason in zip(members, reasons, strict=True)
    ]


def _on_own_system(name: str, suite: Suite, request: RunRequest) -> _Member:
    """Plan a drill that applies to only one system, and mark it as skipped if the user chose another system.

    The drill is not skipped here for an attached cluster. If ``--system`` names the drill's own system, the drill
    runs on its own preset, as if the option were absent.
    """
    plain = _member(name, suite, RunRequest(seed=request.seed))
    own = plain.spec.system
    asked = _cluster(request, suite, None) if request.system or request.lab else plain.spec
    if asked.system != own and not is_external(asked):
        return replace(plain, elsewhere=_WEAKNESS_OF + own)
    return _member(name, suite, replace(request, system=None) if request.system == own else request)


def _routed(spec: ClusterSpec, drill: DrillSpec) -> tuple[ClusterSpec, str]:
    """Add the proxy, if any, through which the drill's clients connect.

    Return the cluster and "", or the unchanged cluster and the reason why the proxy is unavailable.
    """
    try:
        return with_route(spec, drill.route), ""
    except UnavailableError as error:
        return spec, error.message


def _of_case(case: Case, suite: Suite, request: RunRequest) -> _Member:
    for_cluster, for_drill = split_overrides((*suite.settings, *case.sets))
    drill = load_drill_to_run(case.drill, [*for_drill, *request.drill_overrides])
    spec = load_cluster(case.system, [*for_cluster, *request.cluster_overrides], needs=drill.cluster)
    spec, elsewhere = _routed(_monitored(spec, suite), drill)
    planned = plan_drill(drill, None)
    sets = (*suite.settings, *case.sets, *request.cluster_overrides, *request.drill_overrides)
    if request.lab is not None:
        elsewhere = NEEDS_OWN_CLUSTER
    elif request.system not in (None, case.system, spec.system):
        elsewhere = _WEAKNESS_OF + spec.system
    return _Member(case.name, case.title, planned, spec, case.system, sets, case.expected, elsewhere)


def _cluster(request: RunRequest, suite: Suite, drill: DrillSpec | None) -> ClusterSpec:
    """Return the cluster spec for a drill, or for the suite's checks if ``drill`` is None.

    The user's options override the settings of the drill and of the suite.
    """
    if request.lab is not None:
        running = lookup.attach(request.lab, "load").spec
        require_loaded(drill.cluster.settings if drill else {}, running)
        return running
    needs = drill.cluster if drill is not None else None
    source = request.system or suite.system or (needs.preset if needs else None) or default_system()
    spec = load_cluster(source, [*suite.settings, *request.cluster_overrides], needs=needs)
    if spec.differences and suite.settings:
        spec = with_replacements(
            load_cluster(source, request.cluster_overrides, needs=needs), spec, "the suite"
        )
    return _monitored(spec, suite)


def _cluster_of_check(
    check: SuiteCheck, suite: Suite, request: RunRequest, shared: ClusterSpec
) -> ClusterSpec:
    """Return the cluster spec for a check: ``shared``, or a separate spec if the check has its own settings."""
    if not check.settings:
        return shared
    try:
        return _cluster(request, replace(suite, settings=(*suite.settings, *check.settings)), None)
    except ConfigError as error:
        # The user's settings were valid for the shared cluster, so the check's settings must be what conflicts.
        raise ConfigError(
            f"the test {check.name} requires {', '.join(check.settings)}, but {error.reason}",
            hint="omit --system to run the suite on its own cluster, or choose other tests with --only",
        ) from error


def _monitored(spec: ClusterSpec, suite: Suite) -> ClusterSpec:
    """Return the cluster spec with the monitoring services added, if the suite asks for them."""
    if not suite.watched:
        return spec
    return with_kinds(spec, [kind for kind, service in SERVICES.items() if service.monitors])


async def _drill(member: _Member, suite: Suite, labs: SuiteLabs, request: RunRequest) -> MemberReport:
    begun = now_ns()
    name = member.name
    sets = [word for text in member.sets for word in ("--set", text)]
    drill = member.planned.drill.name
    where = ("--lab", request.lab) if request.lab else ("--system", member.source)
    # `outlast drill` runs a drill on the database cluster. A test of the DCS (such as Patroni's etcd) must therefore
    # be replayed with `outlast suite`.
    is_on_dcs = suite.targets_dcs and bool(member.spec.dcs)
    what = ("suite", suite.name, "--only", name) if is_on_dcs else ("drill", drill)
    replay = ["outlast", *what, *where, *sets, "--seed", str(request.seed)]
    folders: list[Path] = []

    def new_folder(_drill: str) -> Path:
        folders.append(request.new_folder(name))
        return folders[-1]

    own = replace(
        request,
        replay=redacted_command(replay),
        say=lambda text: request.say(f"{name}: {text}"),
        new_folder=new_folder,
    )
    watch = OverloadMonitor()
    try:
        if member.elsewhere:
            raise UnavailableError(member.elsewhere)
        tested_spec = planned_subject(suite, member.spec, request).spec if is_on_dcs else member.spec
        preflight(member.planned, tested_spec, is_up=request.lab is not None)
        async with watch.running():
            cluster = subject(suite, await labs.cluster(member.spec))
            before = cluster.spec
            result = await run_drill(cluster, prepare_drill(member.planned, cluster), own)
        # The drill changed the cluster, for example by upgrading it, so later tests must not reuse the lab.
        if cluster.spec != before:
            labs.retire()
        report: RunReport | CodeCheckReport = result.report()
    except asyncio.CancelledError:
        if not folders or not is_stored(folders[-1]):
            raise
        report = run_report(*load_run(folders[-1]), folders[-1])
        if report.verdict is not Verdict.FAIL:
            raise
        postpone_interruption()
    except Exception as error:  # noqa: BLE001 - whatever a member does, the others' verdicts stand
        if isinstance(error, UnavailableError) and error.is_skippable:
            return skipped_report(name, member.title, error)
        if folders and is_stored(folders[-1]):
            report = run_report(*load_run(folders[-1]), folders[-1])
        else:
            findings = _invalidated_by_overload([error_finding(error)], watch.lateness(), begun)
            report = await _code_report(name, member.title, member.spec, findings, begun, labs, own)
            report = replace(report, lateness=figures(watch.lateness()))
    return replace(report, drill=name, title=member.title)


async def _check(
    check: SuiteCheck, spec: ClusterSpec, suite: Suite, labs: SuiteLabs, request: RunRequest
) -> MemberReport:
    begun = now_ns()
    watch = OverloadMonitor()
    findings: list[Finding] = []
    try:
        require_runnable(check, suite, spec, request)
        async with watch.running():
            cluster = await labs.cluster(spec)
            if request.lab is not None and (problem := (await cluster.view()).missing):
                request.say(f"{check.name}: waiting for a healthy cluster: {problem}")
            await wait_until_ready(cluster, WHOLE_TIMEOUT_S)
            if isinstance(cluster, ConfinesLoad):
                await cluster.prepare_load()
        begun, watch = now_ns(), OverloadMonitor()  # the lab's start-up time does not count for the check
        request.say(f"{check.name}: {check.title}")
        async with watch.running(), operator(cluster, request.say):
            try:
                findings = list(await check.run(Stage(subject(suite, cluster), request.seed, request.say)))
            finally:
                require_lab_tasks(cluster.lab.folder)
                if isinstance(cluster, WatchesSideEffects) and not isinstance(
                    sys.exception(), asyncio.CancelledError
                ):
                    await cluster.abort_on_side_effects()
    except asyncio.CancelledError:
        if not findings:
            raise
        postpone_interruption()
    except Exception as error:  # noqa: BLE001 - whatever a member does, the others' verdicts stand
        if isinstance(error, UnavailableError) and error.is_skippable:
            return skipped_report(check.name, check.title, error)
        findings = [error_finding(error)]
    findings = _invalidated_by_overload(findings, watch.lateness(), begun)
    report = await _code_report(check.name, check.title, spec, findings, begun, labs, request)
    report = replace(report, lateness=figures(watch.lateness()))
    if check.settings:
        labs.retire()
    return report


def skipped_report(name: str, title: str, error: UnavailableError) -> SkippedReport:
    """Return the report of a skipped test. For a missing optional dependency, the reason says how to install it."""
    reason = error.reason if isinstance(error, MissingExtraError) else error.message
    return SkippedReport(name, title, reason)


def _invalidated_by_overload(findings: Sequence[Finding], lateness: Lateness, begun: int) -> list[Finding]:
    """Return the findings, with the verdict ``invalid`` for those that an overloaded machine may have caused.

    ``begun`` is the monotonic time in ns at which the test started.
    """
    return [
        finding
        if finding.cause and finding.cause.permanent
        else invalidate_if_overloaded(finding, lateness, (), begun)
        for finding in findings
    ]


async def _code_report(
    name: str,
    title: str,
    spec: ClusterSpec,
    findings: Sequence[Finding],
    begun: int,
    labs: SuiteLabs,
    request: RunRequest,
) -> CodeCheckReport:
    what = Unjudged(name, title, spec, request.seed, request.replay, begun, timestamp(), labs.up)
    return await finish_despite_interruption(code_report(what, findings, request))

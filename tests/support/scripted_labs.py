"""An executor for assessments that starts no lab: a script decides what each drill shows, in virtual time."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from reports import run_of

from outlast._internal.base.config import ClusterSpec, DrillSpec, load_cluster
from outlast._internal.base.config.loader import load_drill_to_run
from outlast._internal.base.units import NS_PER_S
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.results.checkers.availability.duties import duties_finding
from outlast._internal.results.checkers.base import Evidence, Verdict, worst
from outlast._internal.results.checkers.fault_effects import NO_FAULT
from outlast._internal.results.history.coverage import HostDuty
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.results.report.run_report import FaultReport, OpCounts
from outlast._internal.results.report.two_primaries import TwoPrimaries


@dataclass(frozen=True)
class Happening:
    """What a scripted run measures.

    Attributes:
        failover: Whether a failover happened. None means whatever the drill expects.
        busy: Whether the machine was overloaded.
        duties: What a step of the tour records. None means that it proves all that was planned.
        obstacle: Why that step ended early.
        stalled: Whether Outlast's own load stalled briefly.
        failing_command: The index of the timeline's command that fails, or None.
        has_fault: False if the run ended before its first fault.
        lost_features: The details of each piece of evidence with which ``still_works`` fails.
    """

    lost: int = 0
    lost_window_s: float = 2.0
    loss_cause: str = "async"
    two_writers_s: float = 0.0
    outage_s: float = 1.0
    failover: bool | None = None
    rejoins: bool = True
    took_effect: bool = True
    busy: bool = False
    acked: int = 100
    duties: Sequence[HostDuty] | None = None
    obstacle: str = ""
    stalled: bool = False
    failing_command: int | None = None
    has_fault: bool = True
    lost_features: Sequence[dict[str, Any]] = ()


def loses_without_sync(drill: DrillSpec, spec: ClusterSpec) -> Happening:
    """A script in which the partition loses writes, unless replication is synchronous."""
    return Happening(lost=5 if drill.name == "partition" and spec.sync == "off" else 0)


def _check(name: str, holds: bool, value: Any, limit: Any, **more: Any) -> CheckResult:
    return CheckResult(
        name, Verdict.PASS if holds else Verdict.FAIL, f"{name}: {value}", value, limit, **more
    )


def _commands_of(drill: DrillSpec, run: Happening) -> list[FaultReport]:
    commands = []
    for entry in drill.timeline:
        if entry.action == "command":
            done = FaultReport("command", (entry.on,), {}, 2.0, 3.0, 3.0, True, "", (), 2.0, downtime_s=0.5)
            commands.append(done)
    if run.failing_command is None:
        return commands
    failed = replace(
        commands[run.failing_command], ending="failed", ending_evidence="it exited with status 1"
    )
    return [*commands[: run.failing_command], failed]


def report_of(drill: DrillSpec, run: Happening) -> RunEnd:
    """Return the report of a drill, judged by the drill's own limits."""
    wanted = drill.checks.get("leader_changes")
    failover = wanted != 0 if run.failover is None else run.failover
    window = {
        "node": "a",
        "cause": run.loss_cause,
        "lost_from_s": 2.0,
        "lost_until_s": 2.0 + run.lost_window_s,
    }
    loss = {"anomalies": {"lost": run.lost}, "evidence": (Evidence("gone", (), window),)} if run.lost else {}
    gap = Evidence("out", (), {"from_s": 2.0, "until_s": 2.0 + run.outage_s, "ended": True})
    limit_s = drill.checks["outage_s"]
    outage = _check("outage", run.outage_s <= limit_s, run.outage_s, limit_s, evidence=(gap,))
    if run.busy and outage.verdict is Verdict.FAIL:
        outage = CheckResult(
            "outage",
            Verdict.INVALID,
            "this machine was too busy",
            run.outage_s,
            evidence=(gap,),
            obstacle="overload",
        )
    checks = [
        CheckResult(
            "fault_effects", Verdict.PASS if run.took_effect else Verdict.INVALID, "did not take effect"
        ),
        _check("lost_writes", run.lost <= drill.checks["acked_lost"], run.lost, 0, **loss),
        _check("split_brain", not run.two_writers_s, run.two_writers_s, 0),
        outage,
        _check("replicas_equal", run.rejoins, run.rejoins, True),
        *(
            []
            if wanted is None
            else [_check("leader_changes", failover == bool(wanted), int(failover), wanted)]
        ),
    ]
    commands = _commands_of(drill, run)
    if run.failing_command is not None:
        checks[0] = CheckResult("fault_effects", Verdict.FAIL, commands[-1].ending_evidence)
    if not run.has_fault:
        checks[0] = CheckResult("fault_effects", Verdict.INVALID, NO_FAULT, obstacle="steps-left-out")
    if run.stalled:
        checks.append(CheckResult("as_planned", Verdict.INVALID, "the load stalled", obstacle="overload"))
    if run.lost_features:
        lost = tuple(Evidence("lost", (), {"already_broken": False, **own}) for own in run.lost_features)
        checks.append(_check("still_works", False, False, True, evidence=lost))
    if run.duties is not None:
        found = duties_finding(run.duties, run.obstacle)
        checks.append(CheckResult(found.name, found.verdict, found.summary, evidence=found.evidence))
    primaries = [(0.0, "a"), *([(20.0, "b")] if failover else [])]
    report = run_of(
        drill.name,
        worst(check.verdict for check in checks),
        *checks,
        ops=OpCounts(100, run.acked, 0, 0, 0, ok_writes=run.acked),
        faults=tuple(commands),
        acked_lost=run.lost,
        two_writers_s=run.two_writers_s,
        two_primaries=(TwoPrimaries(("a", "b"), 20.0, 22.0, ("a", "b"), ()),) if run.two_writers_s else (),
        outage_s=run.outage_s,
        replicas_equal=run.rejoins,
        transitions=tuple(
            {"at_s": at_s, "node": node, "source": "node", "role": "primary", "state": ""}
            for at_s, node in primaries
        ),
    )
    return RunEnd(0, report.to_document())


def proved_duties(drill: DrillSpec, spec: ClusterSpec) -> list[HostDuty]:
    """Return all the duties that a step of the tour plans, as proved."""
    plugin = system(spec.system)
    (step,) = (failure for failure in plugin.failures(spec) if failure.drill.name == drill.name)
    return [replace(duty, state="proved") for duty in (*step.duties, *plugin.feature_duties(spec))]


@dataclass
class ScriptedLabs:
    """Runs each drill file by the script. ``runs`` records the drills and clusters that were read from the files."""

    script: Callable[[DrillSpec, ClusterSpec], Happening | RunEnd | None]
    run_s: float = 45.0
    places: int = 1
    now_ns: int = 0
    runs: list[tuple[DrillSpec, ClusterSpec]] = field(default_factory=list)
    hanging: asyncio.Event = field(default_factory=asyncio.Event)
    stopped: int = 0

    async def run(self, words: Sequence[str]) -> RunEnd:
        """Return the scripted result. If the script returns None, the run lasts until it is cancelled."""
        drill = load_drill_to_run(words[1])
        spec = load_cluster(str(drill.cluster.preset), needs=drill.cluster)
        self.runs.append((drill, spec))
        happening = self.script(drill, spec)
        if happening is None:
            self.hanging.set()
            try:
                await asyncio.Event().wait()
            finally:
                self.stopped += 1
        if drill.tour and isinstance(happening, Happening) and happening.duties is None:
            happening = replace(happening, duties=proved_duties(drill, spec))
        assert happening is not None
        self.now_ns += int(self.run_s * NS_PER_S / self.places)
        return happening if isinstance(happening, RunEnd) else report_of(drill, happening)

"""An assessment spends its time on what matters most, ends within its budget, and never passes what it did not test."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace
from pathlib import Path

import pytest
from program import outlast_in_process
from scripted_labs import Happening, ScriptedLabs, report_of
from waiting import until

from outlast.config import ClusterSpec, DrillSpec, load_cluster
from outlast.config.loader import stored_drill
from outlast.experiments.assess import suspects
from outlast.experiments.assess.cases import Suspicion
from outlast.experiments.campaigns.outcome import RunEnd
from outlast.history.assessment import Assessment, FindingKind, SimulationEffort
from outlast.history.assessment_store import load_assessment
from outlast.hosts.state import runs_folder
from outlast.report.assessment.summary import answer
from outlast.systems.assessment import FailureMode

Assess = Callable[..., Awaitable[Assessment]]


def lossy(drill: DrillSpec, spec: ClusterSpec) -> Happening:
    return Happening(lost=5 * (drill.name == "partition" and spec.sync == "off"))


@pytest.mark.parametrize(
    ("budget_s", "order"),
    [
        (100, ["partition", "partition on"]),
        (150, ["partition", "partition on", "manager"]),
        (200, ["partition", "manager", "partition on", "blip"]),
    ],
)
async def test_a_severe_finding_gets_its_remedy_before_time_runs_out(
    assess: Assess, budget_s: int, order: list[str]
) -> None:
    labs = ScriptedLabs(lossy)
    result = await assess(labs, budget_s=budget_s)
    assert [f"{drill.name} {spec.sync}".removesuffix(" off") for drill, spec in labs.runs] == order
    assert result.duration_s <= budget_s
    assert result.findings[0].remedy and result.findings[0].remedy.verified


@pytest.mark.parametrize(
    ("budget_s", "verdict", "untested"), [(60, "unknown", ["manager", "blip"]), (100, "pass", ["blip"])]
)
async def test_an_exhausted_budget_passes_only_if_every_dangerous_failure_was_tested(
    assess: Assess, budget_s: int, verdict: str, untested: list[str]
) -> None:
    result = await assess(ScriptedLabs(lambda *_: Happening()), budget_s=budget_s)
    assert (result.verdict, result.ended) == (verdict, "budget")
    assert [item.what for item in result.not_tested if "budget" in item.reason] == untested


async def test_retries_and_the_combined_remedy_come_before_minor_failures(assess: Assess) -> None:
    def script(drill: DrillSpec, spec: ClusterSpec) -> Happening:
        if drill.name == "manager" and not spec.watchdog:
            return Happening(two_writers_s=9.0) if len(labs.runs) > 2 else Happening(acked=0)
        return lossy(drill, spec)

    labs = ScriptedLabs(script)
    await assess(labs)
    assert [(drill.name, spec.sync, spec.watchdog) for drill, spec in labs.runs][:8] == [
        ("partition", "off", False),
        ("manager", "off", False),
        ("manager", "off", False),
        ("partition", "on", False),
        ("manager", "off", True),
        ("partition", "on", True),
        ("manager", "on", True),
        ("blip", "off", False),
    ]


async def test_a_run_that_outlasts_the_budget_is_stopped(assess: Assess) -> None:
    def script(drill: DrillSpec, _spec: ClusterSpec) -> Happening | None:
        return Happening() if drill.name == "manager" else None

    labs = ScriptedLabs(script, places=2, run_s=2 * 94.99)
    result = await assess(labs, budget_s=100)
    assert (labs.stopped, result.ended, result.verdict) == (1, "budget", "unknown")


async def test_labs_do_not_share_the_ports_that_a_cluster_pins(assess: Assess) -> None:
    labs = ScriptedLabs(lambda *_: Happening())
    await assess(labs, spec=load_cluster("patroni", ["profile=fast", "ports={pg-node-1: 15432}"]))
    assert [spec.ports for _, spec in labs.runs] == [{}, {}, {}]


async def test_an_assessment_in_which_no_lab_starts_is_unknown(assess: Assess) -> None:
    result = await assess(ScriptedLabs(lambda *_: RunEnd(64, {"error": {"message": "no namespaces"}})))
    assert (result.verdict, result.tested) == ("unknown", ())
    assert sum("no namespaces" in item.reason for item in result.not_tested) == 3


@pytest.mark.parametrize(("lost", "verdict"), [(0, "unknown"), (5, "fail")])
async def test_an_interrupted_assessment_stops_its_runs_and_keeps_its_findings(
    assess: Assess, tmp_path: Path, lost: int, verdict: str
) -> None:
    labs = ScriptedLabs(lambda *_: Happening(lost=lost) if len(labs.runs) <= 2 else None)
    task = asyncio.ensure_future(assess(labs))
    await labs.hanging.wait()
    await asyncio.to_thread(
        until,
        lambda: len(load_assessment(tmp_path / "store").tested) == 2,
        "the report of a killed assessment",
    )
    task.cancel()
    result = await task
    assert (result.verdict, result.ended, len(result.tested), labs.stopped) == (verdict, "interrupted", 2, 1)


@pytest.mark.parametrize(
    ("lost", "verdict", "finding"), [(0, "pass", ("suspected", 3, 0)), (4, "fail", ("confirmed", 3, 3))]
)
async def test_only_a_real_run_turns_a_suspect_into_a_failure(
    assess: Assess, monkeypatch: pytest.MonkeyPatch, lost: int, verdict: str, finding: tuple[str, int, int]
) -> None:
    async def propose(_spec: ClusterSpec, standard: list[FailureMode], *_: object) -> suspects.Proposals:
        lifted = {"acked_lost": 1000, "outage_s": 99}
        drill = replace(standard[0].drill, name="suspect", title="suspect", checks=lifted)
        suspect = (FailureMode(drill=drill, origin="simulation"), Suspicion(FindingKind.LOST_WRITES))
        return suspects.Proposals([suspect], SimulationEffort(900, 30.0))

    monkeypatch.setattr(suspects, "obstacle", lambda *_: None)
    monkeypatch.setattr(suspects, "propose", propose)
    labs = ScriptedLabs(lambda drill, _spec: Happening(lost=lost * (drill.name == "suspect")))
    result = await assess(labs, simulate=True)
    assert (result.verdict, result.simulated) == (verdict, SimulationEffort(900, 30.0))
    assert [(one.status, one.runs, one.failed) for one in result.findings] == [finding]
    assert [drill.name for drill, _ in labs.runs][:4] == ["partition", "manager", "blip", "suspect"]


def suggest(monkeypatch: pytest.MonkeyPatch, **params: str) -> None:
    """Let the simulation propose one partition of the primary, which lasts 50 s."""

    async def propose(*_: object) -> suspects.Proposals:
        cut = {"at": 2, "fault": "net_partition", "on": "primary", "heal": 50, "params": params}
        document = {"name": "suspect", "timeline": [cut], "duration": 60, "checks": {"outage_s": 30}}
        document["workload"] = {"append": {"clients": 2, "rate": 20}}
        failure = FailureMode(drill=stored_drill(document, "suspect"), origin="simulation")
        return suspects.Proposals([(failure, Suspicion(FindingKind.NO_FAILOVER))])

    monkeypatch.setattr(suspects, "obstacle", lambda *_: None)
    monkeypatch.setattr(suspects, "propose", propose)


async def test_an_assessment_is_complete_if_only_suspects_did_not_fit(
    assess: Assess, monkeypatch: pytest.MonkeyPatch
) -> None:
    suggest(monkeypatch)
    result = await assess(ScriptedLabs(lambda *_: Happening(), run_s=15), simulate=True, budget_s=65)
    assert (result.verdict, result.ended) == ("pass", "complete")
    assert [item.what for item in result.not_tested] == ["1 drill that the simulation proposed"]


@pytest.mark.parametrize(
    ("sync", "rto_s", "outage_s", "verdict", "by_design", "headline"),
    [
        ("strict", None, 55.0, "pass", True, "by design, writes stop"),
        ("strict", 30, 55.0, "fail", True, "waited for a standby for longer than your RTO"),
        ("strict", None, 200.0, "fail", False, "did not fail over"),
        ("on", None, 55.0, "fail", False, "did not fail over"),
    ],
)
async def test_strict_mode_waits_by_design_while_the_primary_reaches_no_standby(
    assess: Assess,
    monkeypatch: pytest.MonkeyPatch,
    sync: str,
    rto_s: float | None,
    outage_s: float,
    verdict: str,
    by_design: bool,
    headline: str,
) -> None:
    def script(drill: DrillSpec, _spec: ClusterSpec) -> Happening | RunEnd:
        if drill.name != "suspect":
            return Happening()
        end = report_of(drill, Happening(outage_s=outage_s, failover=False))
        [outage] = (check for check in end.document["checks"] if check["name"] == "outage")
        outage["cause"] = {"rule": "synchronous-standby-wait", "sentence": "Commits waited."}
        return end

    suggest(monkeypatch, kind="replication-only")
    spec = load_cluster("patroni", ["profile=fast", f"sync={sync}"])
    result = await assess(ScriptedLabs(script), simulate=True, spec=spec, rto_s=rto_s)
    [finding] = result.findings
    assert (result.verdict, finding.by_design, result.warnings) == (verdict, by_design, ())
    assert ("redundant network path" in finding.no_remedy) is (sync == "strict")
    assert headline in answer(result) and "data loss" not in answer(result)


async def test_a_simulation_that_fails_does_not_stop_the_assessment(assess: Assess) -> None:
    class BrokenSimulation(ScriptedLabs):
        async def run(self, words: list[str]) -> RunEnd:
            if words[0] == "search":
                return RunEnd(70, {"error": {"message": "its process exited with 1"}})
            return await super().run(words)

    result = await assess(BrokenSimulation(lambda *_: Happening()), simulate=True)
    assert (result.verdict, result.simulated) == ("pass", None)
    [item] = result.not_tested
    assert "the simulation failed" in item.reason and "exited with 1" in item.reason


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("", "specify the cluster to assess"),
        ("patroni --budget 10s", "--budget: a budget of 10 s is too short"),
        ("patroni --rto 0", "must be greater than zero"),
        ("patroni --rpo soon", "neither a number of writes nor a duration"),
        ("patroni --html missing/report.html", "does not exist"),
        ("patroni --html report --junit report", "would be overwritten"),
        ("patroni --set duration=5s", "duration"),
        ("patroni --executor nowhere", "unknown executor"),
        ("etcd", "does not support assessments"),
    ],
)
def test_what_cannot_be_honoured_is_refused_before_anything_starts(
    words: str, message: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    done = outlast_in_process("assess", *words.split())
    assert (done.code, message in done.err) == (64, True), done.err
    assert [*runs_folder().iterdir()] == []

"""An assessment of three fixed failures with fixed remedies, on scripted labs."""

from __future__ import annotations

import contextlib
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from scripted_labs import ScriptedLabs, loses_without_sync

from outlast._internal.assess import budget
from outlast._internal.assess.objectives import read_objectives
from outlast._internal.assess.plan import plan_of
from outlast._internal.assess.planning import planner
from outlast._internal.assess.request import AssessmentRequest, StartForecast
from outlast._internal.assess.runner import PlanRunner
from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.base.config.loader import stored_drill
from outlast._internal.lab.interfaces.assessment import FailureMode, ObservedSymptom, Remedy
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.results.history.assessment import Assessment, FindingKind

REMEDIES: dict[FindingKind, list[dict[str, object]]] = {
    FindingKind.LOST_WRITES: [{"sync": "on"}, {"sync": "strict"}],
    FindingKind.TWO_WRITERS: [{"watchdog": True}],
    FindingKind.SLOW_RECOVERY: [{"patroni.retry_timeout": 4}],
    FindingKind.NEEDLESS_FAILOVER: [{"patroni.ttl": 60}],
    FindingKind.NO_REJOIN: [{"patroni.ttl": 45}],
}


def _failure(name: str, fault: str, heal_s: int, changes: int, **params: str) -> FailureMode:
    document: Any = {
        "name": name,
        "title": name,
        "workload": {"append": {"clients": 2, "rate": 20}},
        "timeline": [{"at": 2, "fault": fault, "on": "primary", "heal": heal_s, "params": params}],
        "duration": heal_s + 3,
        "checks": {"replicas_equal": True, "leader_changes": changes},
    }
    return FailureMode(
        drill=stored_drill(document, name), needs_failover=bool(changes), tolerated=not changes
    )


@pytest.fixture
def assess(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., Awaitable[Assessment]]:
    def failures(_self: object, spec: ClusterSpec) -> Sequence[FailureMode]:
        is_original = "ttl" not in spec.patroni  # a system may offer nothing comparable for other settings
        return [
            _failure("partition", "net_partition", 30, 1),
            _failure("manager", "process_kill", 30, 1, process="manager"),
            _failure("blip", "net_partition", 3, 0),
        ] * is_original

    def remedies(_self: object, _spec: ClusterSpec, symptom: ObservedSymptom) -> Sequence[Remedy]:
        return [Remedy(settings, f"Cost of {settings}.") for settings in REMEDIES.get(symptom.kind, [])]

    patroni = type(system("patroni"))
    monkeypatch.setattr(patroni, "failures", failures)
    monkeypatch.setattr(patroni, "remedies", remedies)
    monkeypatch.setattr(patroni, "untested_failures", lambda _self, _spec: ())

    async def run(
        labs: ScriptedLabs,
        *,
        rto_s: float | None = None,
        rpo: str | None = None,
        progress=lambda _line: None,
        **changes: Any,
    ) -> Assessment:
        monkeypatch.setattr(budget, "now_ns", lambda: labs.now_ns)
        request = AssessmentRequest(
            spec=load_cluster("patroni", ["profile=fast", "sync=off"]),
            seed=5,
            replay="outlast assess",
            objectives=read_objectives(rto_s, rpo),
            budget_s=3600,
            simulate=False,
            started_ns=0,
        )
        (store := tmp_path / "store").mkdir(exist_ok=True)
        plan = plan_of(replace(request, **changes))
        plan.place.store, plan.place.executor = store, labs
        return await PlanRunner(plan, progress).run()

    return run


def skip_the_start(monkeypatch):
    """Keep a dry run from starting the cluster."""

    async def forecast_start(*_, **_options):
        return StartForecast()

    monkeypatch.setattr(planner, "forecast_start", forecast_start)


@pytest.fixture
def labs(assess, monkeypatch, tmp_path):
    """Make the real command run scripted labs."""
    scripted = ScriptedLabs(loses_without_sync)
    monkeypatch.setattr(planner, "local_labs", lambda *_: contextlib.nullcontext(lambda _stores: scripted))
    skip_the_start(monkeypatch)
    monkeypatch.chdir(tmp_path)
    Path("rows.sql").write_text("SELECT 1;")
    Path("lab.yaml").write_text("system: patroni\nprofile: fast\nsync: 'off'\ndata: rows.sql\n")
    return scripted

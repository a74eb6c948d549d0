"""A fault is probed while it should hold: its record has its real start, its real end, and why it ended."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import psycopg
import pytest
from histories import ops

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import ClusterError, HostError, OutlastError, StalledError
from outlast._internal.base.timeout_scaling import scaled_deadline_ns
from outlast._internal.drill.faults.base import Effect, End, Fault, Injection, Mechanism
from outlast._internal.drill.faults.registry import fault, faults
from outlast._internal.drill.run.injections import Injections, OpenInjection
from outlast._internal.drill.run.nemesis import Nemesis
from outlast._internal.drill.run.plan import PlannedInjection
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.faults.sql_fault import SqlError
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.fault_effects import FaultEffects
from outlast._internal.results.history.history import Ending, History

pytestmark = pytest.mark.usefixtures("virtual_clock")


class Switch(Fault):
    """A fault that is in force on the targets in ``held``, which the test changes."""

    about, probe_s = "", 0.01

    def __init__(
        self, name: str = "switch", mechanism: Mechanism = Mechanism.FILE, ending: Ending | None = None
    ) -> None:
        self.name, self.mechanism, self._ending = name, mechanism, ending
        self.held: set[str] = set()
        self.server_is_up = True

    async def prepare(
        self, cluster: Any, targets: tuple[str, ...], params: Mapping[str, Any], rng: random.Random
    ) -> Injection:
        return Injection(self.name, tuple(params.get("targets", targets)), params)

    async def act(self, cluster: Any, injection: Injection) -> None:
        self.held.update(injection.targets)

    async def effective(self, cluster: Any, injection: Injection) -> Effect:
        return Effect(self.held.issuperset(injection.targets), "probed")

    async def ended(self, cluster: Any, injection: Injection) -> End | None:
        end = await super().ended(cluster, injection)
        return end and replace(end, ending=self._ending or end.ending)

    async def heal(self, cluster: Any, injection: Injection) -> None:
        if not self.server_is_up:
            raise SqlError("n1", psycopg.OperationalError("connection refused"))
        self.held.difference_update(injection.targets)


class Manager:
    """A cluster whose switchover raises an error, or never returns without one."""

    def __init__(self, folder: Path) -> None:
        self.lab = SimpleNamespace(hosts={"n1": None, "n2": None}, folder=folder)
        self.error: OutlastError | None = None
        self.leader: str | None = "n1"
        self.asked = asyncio.Event()

    async def primary(self) -> str | None:
        return self.leader

    async def switchover(self, target: str | None) -> str:
        self.asked.set()
        if self.error is None:
            await asyncio.Event().wait()
        raise cast(OutlastError, self.error)

    failover = switchover


@pytest.fixture
def manager(tmp_path: Path) -> Manager:
    return Manager(tmp_path)


@pytest.fixture
def injections(manager: Any, monkeypatch: pytest.MonkeyPatch) -> Injections:
    monkeypatch.setattr("outlast._internal.drill.faults.journal.RETRY_S", 0.01)
    return Injections(manager, now_ns(), print)


async def inject(injections: Injections, kind: Fault, **params: Any) -> OpenInjection:
    return await injections.inject(kind, "n1", params, random.Random(1), planned_ns=now_ns(), deadline=0)


async def seen(condition: Callable[[], object]) -> None:
    async def unmet() -> str:
        return "" if condition() else "not yet"

    await wait_for(unmet, 20, "a probe")


async def judged(injections: Injections) -> Finding:
    await injections.heal_all()
    return FaultEffects().check(History(ops([]), faults=tuple(injections.records)), 0)


async def test_a_fault_that_holds_ends_with_its_healing(injections: Injections) -> None:
    await inject(injections, Switch())
    assert (await judged(injections)).verdict is Verdict.PASS
    (record,) = injections.records
    assert (record.ending, record.end_ns) == ("", record.healed_ns)


@pytest.mark.parametrize(("ending", "verdict"), [(None, Verdict.INVALID), (Ending.RECOVERED, Verdict.PASS)])
async def test_a_leak_is_invalid_and_a_recovery_is_not(
    injections: Injections, ending: Ending | None, verdict: Verdict
) -> None:
    kind = Switch(ending=ending)
    await inject(injections, kind)
    kind.held.clear()
    await seen(lambda: injections.records[0].ending)
    finding = await judged(injections)
    (record,) = injections.records
    assert (finding.verdict, record.ending) == (verdict, ending or Ending.LEAKED)
    assert record.started_ns < cast(int, record.end_ns) < cast(int, record.healing_ns)
    assert "held for" in finding.summary + "".join(evidence.message for evidence in finding.evidence)


async def test_a_leak_on_one_of_two_targets_is_a_leak(injections: Injections) -> None:
    kind = Switch()
    await inject(injections, kind, targets=["n1", "n2"])
    kind.held.remove("n2")
    await seen(lambda: injections.records[0].ending)
    assert (await judged(injections)).verdict is Verdict.INVALID


@pytest.mark.parametrize(
    ("later", "ending"), [("host_restart", Ending.INTERRUPTED), ("net_delay", Ending.LEAKED)]
)
async def test_a_later_step_explains_an_end_only_if_it_can_cause_it(
    injections: Injections, later: str, ending: Ending
) -> None:
    kind = Switch()
    await inject(injections, kind)
    await inject(injections, Switch(later))
    kind.held.clear()
    await seen(lambda: injections.records[0].ending)
    await injections.heal_all()
    assert injections.records[0].ending == ending


async def test_a_one_off_fault_ends_when_its_injection_returns(injections: Injections) -> None:
    kind = Switch()
    kind.lasts = False
    await inject(injections, kind)
    await seen(lambda: injections.records[0].ending)
    await injections.heal_all()
    assert injections.records[0].end_ns == injections.records[0].at_ns


async def test_a_healing_waits_for_its_server_and_holds_up_no_other(injections: Injections) -> None:
    needs_server, power = Switch(), Switch("power")
    await inject(injections, power)
    opened = await inject(injections, needs_server)
    needs_server.server_is_up = False
    assert not await injections.try_heal(opened)
    finding = asyncio.create_task(judged(injections))
    await seen(lambda: not power.held)
    needs_server.server_is_up = True
    assert (await finding).verdict is Verdict.PASS
    assert not needs_server.held


async def test_the_wait_for_a_server_is_bounded(
    injections: Injections, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("outlast._internal.drill.faults.journal.SERVER_TIMEOUT_S", 0.02)
    kind = Switch()
    await inject(injections, kind)
    kind.server_is_up = False
    assert "could not be healed" in (await judged(injections)).summary


async def test_a_fault_stays_when_its_server_is_never_to_come_back(manager: Any) -> None:
    kinds = {"archive": Switch("archive"), "off": Switch("off", Mechanism.POWER)}
    kinds["archive"].server_is_up = False
    manager.model = SimpleNamespace(outage_s=1.0)
    plan = (PlannedInjection(0, "archive", "n1", {}, "end"), PlannedInjection(0, "off", "n1", {}, "never"))
    kept: list[OpenInjection] = []
    nemesis = Nemesis(manager, plan, 1, print, kinds.__getitem__, kept.append)
    nemesis.begin(now_ns())
    await nemesis.run(scaled_deadline_ns(0.5))
    assert [opened.fault.name for opened in kept] == ["off", "archive"]
    assert (await judged(nemesis)).verdict is Verdict.PASS


async def test_a_healing_leaves_out_a_host_that_another_fault_keeps_off(injections: Injections) -> None:
    pause = Switch("pause", Mechanism.SIGNAL)
    paused = await inject(injections, pause, targets=["n1", "n2"])
    off = await inject(injections, Switch("off", Mechanism.POWER))
    assert not await injections.try_heal(paused)
    assert pause.held == {"n1"}
    assert await injections.try_heal(off) and await injections.try_heal(paused)
    assert not pause.held


async def test_standbys_are_released_on_time_although_the_primary_is_kept_off(injections: Injections) -> None:
    block = Switch("block", Mechanism.SIGNAL)
    block.heal_powers_on = fault("statement_cancel_in_sync_wait").heal_powers_on
    blocked = await inject(injections, block)
    await inject(injections, Switch("off", Mechanism.POWER))
    assert await injections.try_heal(blocked)
    assert not block.held


@pytest.mark.parametrize("name", ["switchover", "failover"])
@pytest.mark.parametrize(
    ("error", "verdict"),
    [(StalledError("status unknown"), Verdict.FAIL), (ClusterError("no candidate"), Verdict.INVALID)],
)
async def test_an_operation_that_hangs_fails_and_a_refused_one_is_invalid(
    injections: Injections, manager: Manager, name: str, error: OutlastError, verdict: Verdict
) -> None:
    manager.error = error
    with pytest.raises((StalledError, HostError)):
        await inject(injections, fault(name))
    finding = await judged(injections)
    assert finding.verdict is verdict
    assert error.message in finding.evidence[0].message


async def test_an_operation_that_outlasts_the_run_and_its_grace_has_hung(
    injections: Injections, manager: Manager, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("outlast._internal.drill.run.injections.OPERATION_GRACE_S", 0.02)
    step = asyncio.create_task(inject(injections, fault("switchover")))
    await manager.asked.wait()
    await injections.finish_proofs()
    step.cancel()
    await asyncio.wait([step])
    assert (await judged(injections)).verdict is Verdict.FAIL


@pytest.mark.parametrize(("target", "verdict"), [("n2", Verdict.INVALID), ("n3", Verdict.FAIL)])
async def test_a_switchover_has_not_hung_if_a_later_fault_hit_its_candidate(
    injections: Injections, manager: Manager, monkeypatch: pytest.MonkeyPatch, target: str, verdict: Verdict
) -> None:
    monkeypatch.setattr("outlast._internal.drill.run.injections.OPERATION_GRACE_S", 0.02)
    step = asyncio.create_task(inject(injections, fault("switchover"), to="n2"))
    await manager.asked.wait()
    await inject(injections, Switch(), targets=[target])
    await injections.finish_proofs()
    step.cancel()
    await asyncio.wait([step])
    assert (await judged(injections)).verdict is verdict


def test_every_lasting_fault_has_a_probe_of_its_own() -> None:
    """The default repeats ``effective``, which for most faults is too heavy to run once a second."""
    assert [kind.name for kind in faults() if kind.lasts and type(kind).ended is Fault.ended] == []

"""The simulation of Patroni breaks the same limits as a real cluster, and its outages are as long.

Each drill runs on a lab of its own and in virtual time. ``pytest -s`` prints both sets of figures.
"""

from __future__ import annotations

import statistics
from collections.abc import Mapping
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from typing import Any, Final

import pytest
from program import outlast

from outlast._internal.base.config import load_cluster, load_drill
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.lab.interfaces.simulation import SimulatedRun
from outlast._internal.systems.patroni.settings import TIMINGS

SEEDS: Final = range(7)
"""An outage depends on where the fault falls in Patroni's loop, so the median of several seeds is compared."""
SLACK_S: Final = 2.0
CHECKS: Final = {"acked_lost": "lost_writes", "two_writers_s": "split_brain", "outage_s": "outage"}
"""The check of a real run that holds each figure to its limit."""


@dataclass(frozen=True)
class Case:
    """A drill whose verdict does not depend on chance.

    Attributes:
        outage_s: The limit on the outage. It is far from the usual outage, so that no verdict is close.
        breaks: The limits that the drill breaks.
    """

    cluster: str
    timeline: tuple[str, ...]
    duration_s: int = 32
    outage_s: int = 30
    breaks: tuple[str, ...] = ()
    profile: str = "fast"

    @property
    def limits(self) -> dict[str, int]:
        return {"acked_lost": 0, "two_writers_s": 0, "outage_s": self.outage_s}

    def write(self, file: Path) -> Path:
        lines = (
            f"cluster: {{profile: {self.profile}, {self.cluster}}}",
            "workload: {append: {clients: {follow: 2, pinned: on}, rate: 20/s}}",
            "timeline:",
            *(f"  - {{{entry}}}" for entry in self.timeline),
            f"duration: {self.duration_s}s",
            f"checks: {self.limits}",
        )
        file.write_text("\n".join(lines))
        return file


POWER_OFF: Final = "at: 2s, fault: host_power_off, on: primary, heal: 27s"
ISOLATE: Final = "at: 2s, fault: net_partition, on: primary, heal: 27s, params: {kind: isolate}"
KILL_PATRONI: Final = "at: 2s, fault: process_kill, on: primary, heal: 27s, params: {process: manager}"
KILL_POSTGRES: Final = "at: 2s, fault: process_kill, on: primary, params: {process: postgres}"
PAUSE_ETCD: Final = "at: 2s, fault: dcs_pause, on: dcs-leader, heal: 14s"

CASES: Final = {
    "power-off": Case("sync: on", (POWER_OFF,)),
    "power-off-default": Case(
        "sync: on",
        ("at: 2s, fault: host_power_off, on: primary, heal: 40s",),
        duration_s=46,
        outage_s=40,
        profile="default",
    ),
    "partition-async": Case("sync: off", (ISOLATE,), breaks=("acked_lost",)),
    "partition-strict": Case("sync: strict", (ISOLATE,)),
    "partition-then-power-off": Case(
        "sync: off",
        (ISOLATE, "at: 4s, fault: host_power_off, on: primary, heal: 27s"),
        duration_s=34,
        breaks=("acked_lost",),
    ),
    "manager-kill": Case("sync: off, watchdog: off", (KILL_PATRONI,), breaks=("acked_lost", "two_writers_s")),
    "manager-kill-watchdog": Case("sync: on, watchdog: on", (KILL_PATRONI,), outage_s=12),
    "frozen": Case("sync: quorum", ("at: 2s, fault: host_frozen, on: primary, heal: 27s",)),
    "postgres-kill": Case("sync: on", (KILL_POSTGRES,), duration_s=10, outage_s=6),
    "switchover": Case("sync: on", ("at: 2s, action: switchover, on: primary",), duration_s=10, outage_s=6),
    "etcd-pause": Case("sync: on", (PAUSE_ETCD,), duration_s=24, outage_s=4, breaks=("outage_s",)),
    "etcd-pause-failsafe": Case(
        "sync: on, patroni: {failsafe_mode: true}", (PAUSE_ETCD,), duration_s=24, outage_s=4
    ),
    "sync-standby-lost": Case(
        "sync: on",
        ("at: 2s, fault: host_power_off, on: sync-standby, heal: 25s",),
        outage_s=10,
        breaks=("outage_s",),
    ),
}


def simulate(file: Path) -> list[SimulatedRun]:
    drill = load_drill(file)
    spec = load_cluster("patroni", needs=drill.cluster)
    with system(spec.system).simulator(spec) as simulator:
        return [simulator.run(drill, seed) for seed in SEEDS]


def broken_limits(case: Case, run: SimulatedRun) -> set[str]:
    """Return what would fail a real run with these figures."""
    broken = {name for name, limit in case.limits.items() if getattr(run, name) > limit}
    return broken if run.has_primary and not run.not_rejoined else {*broken, "recovery"}


def median(runs: list[SimulatedRun], key: str) -> float:
    return float(statistics.median(getattr(run, key) for run in runs))


def leader_changes(real: Mapping[str, Any]) -> int:
    leaders = [one["node"] for one in real["transitions"] if (one["source"], one["state"]) == ("dcs", "held")]
    return sum(old != new for old, new in pairwise(leaders))


def differences(case: Case, real: Mapping[str, Any], runs: list[SimulatedRun]) -> list[str]:
    """Return where the report of a real run and the simulated runs disagree."""
    found = []
    not_passed = {check["name"]: check["verdict"] for check in real["checks"] if check["verdict"] != "pass"}
    for seed, run in zip(SEEDS, runs, strict=True):
        failed = {CHECKS.get(key, key): "fail" for key in broken_limits(case, run)}
        if (real["verdict"], not_passed) != ("fail" if failed else "pass", failed):
            found.append(f"{real['verdict']} with {not_passed}, and seed {seed} has {failed}")
    if leader_changes(real) not in {run.leader_changes for run in runs}:
        found.append(f"no seed has {leader_changes(real)} changes of leader")
    tolerance_s = TIMINGS[case.profile].loop_wait + SLACK_S
    for key in ("outage_s", "two_writers_s"):
        if abs(real[key] - median(runs, key)) > tolerance_s:
            found.append(f"{key} differs by more than {tolerance_s:g} s")
    return found


@pytest.mark.parametrize("name", CASES)
def test_the_simulation_breaks_the_expected_limits_with_every_seed(name: str, tmp_path: Path) -> None:
    case = CASES[name]
    runs = simulate(case.write(tmp_path / f"{name}.yaml"))
    assert [broken_limits(case, run) for run in runs] == [set(case.breaks)] * len(SEEDS)


@pytest.mark.slow
@pytest.mark.lab
@pytest.mark.alone
@pytest.mark.parametrize("name", CASES)
def test_a_real_cluster_has_the_verdict_and_the_outage_of_the_simulation(name: str, tmp_path: Path) -> None:
    case = CASES[name]
    file = case.write(tmp_path / f"{name}.yaml")
    runs = simulate(file)
    done = outlast("drill", str(file), "--json", timeout_s=240)
    real = done.json
    assert "checks" in real, done.out + done.err
    figures = ", ".join(f"{key} {real[key]:.1f} (simulated {median(runs, key):.1f})" for key in CHECKS)
    print(f"\n{name}: {real['verdict']}, {figures}")

    for key in ("acked_lost", "two_writers_s"):
        assert {getattr(run, key) > 0 for run in runs} == {real[key] > 0}, figures
    assert not differences(case, real, runs), f"{figures}; overload: {real['lateness']['too_busy']}"

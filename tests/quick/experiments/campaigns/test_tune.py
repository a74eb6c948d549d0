"""Tuning finds the threshold of needless failovers in few runs, and recommends only what it has measured."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path

import pytest
from click.testing import CliRunner
from reports import run_of

from outlast._internal.base.config import ClusterSpec, load_cluster, load_drill
from outlast._internal.base.errors import OutlastError
from outlast._internal.drill.run.plan import make_plan
from outlast._internal.experiments.campaigns.executor import LocalExecutor
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.experiments.campaigns.timings import knob_of, timings_within
from outlast._internal.experiments.campaigns.tune import Boundary, Tolerance, boundary, pareto_front
from outlast._internal.frontends.cli.experiments.tune import tune
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.systems.patroni.settings import illegal_timing, timing


@pytest.mark.parametrize("true", [0.5, 19.0, 20.4, 47.0, 1000.0])
async def test_a_boundary_is_found_even_outside_the_expected_range(true: float) -> None:
    asked: list[float] = []

    async def fails(value: float) -> bool:
        asked.append(value)
        return value > true

    limit = await boundary((18, 21, 20.3), 1, 80, fails)
    if limit.too_much is None:
        assert limit.forgiven == 80 < true
    else:
        assert limit.forgiven <= true < limit.too_much <= limit.forgiven + 1
    assert (limit.forgiven >= 20.3) == (true >= 20.3), "what is wanted is never left open"
    assert len(asked) <= (5 if 18 < true < 21 else 10)


@pytest.fixture(autouse=True)
def _model_of_patroni(monkeypatch: pytest.MonkeyPatch) -> None:
    """Replace real runs with a model of Patroni.

    It fails over when a stall outlasts the leader key, and steps down after retry_timeout without a DCS. Packet
    loss has no effect.
    """

    async def run(_self: object, words: Sequence[str]) -> RunEnd:
        drill = load_drill(words[1])
        pace, (entry,) = timing(load_cluster("patroni", needs=drill.cluster)), drill.timeline
        lasts_s = entry.heal if isinstance(entry.heal, float) else pace.ttl + 2.0
        on_dcs = entry.on == "dcs-all"
        changes = int(not on_dcs and lasts_s > pace.ttl - 0.5)
        as_wanted = Verdict.PASS if changes == drill.checks["leader_changes"] else Verdict.FAIL
        checks = (
            CheckResult("leader_changes", as_wanted, "", changes),
            CheckResult("fault_effects", Verdict.INVALID if entry.params else Verdict.PASS, "did not bite"),
            CheckResult("outage", Verdict.PASS, ""),
        )
        outage_s = 0.1 if on_dcs and lasts_s <= pace.retry_timeout else lasts_s
        return RunEnd(0, run_of("tune", "pass", *checks, outage_s=outage_s).to_document())

    monkeypatch.setattr(LocalExecutor, "run", run)


def tuned(words: str) -> str:
    return CliRunner().invoke(tune, words.split(), catch_exceptions=False, standalone_mode=False).stdout


def test_settings_that_meet_all_objectives_are_recommended_and_written(tmp_path: Path) -> None:
    report = json.loads(tuned(f"patroni --rto 30s --tolerate dcs=10s -o {tmp_path}/out --json"))
    assert [setting["misses"] for setting in report["settings"]] == [["dcs"], []]
    assert report["recommended"]["values"] == {"ttl": 24, "loop_wait": 1, "retry_timeout": 11}
    assert (tmp_path / "out").read_text() == "ttl: 24\nloop_wait: 1\nretry_timeout: 11\n"


def test_the_primary_stays_off_until_the_clients_recover(monkeypatch: pytest.MonkeyPatch) -> None:
    steps, model = [], LocalExecutor.run

    async def run(self: LocalExecutor, words: Sequence[str]) -> RunEnd:
        steps.extend(make_plan(load_drill(words[1])))
        return await model(self, words)

    monkeypatch.setattr(LocalExecutor, "run", run)
    tuned("patroni --rto 30s --within 9 --set patroni.ttl=20")
    assert {(step.fault, step.is_held) for step in steps} == {
        ("host_power_off", True),
        ("host_frozen", False),
    }


def test_listed_values_are_measured_and_all_may_miss_the_objectives() -> None:
    printed = tuned("patroni --rto 30s --tolerate stall=25s --set patroni.ttl=20,40")
    assert all(words in printed for words in ("misses the stall", "misses the rto", "None of the measured"))


@pytest.mark.parametrize(
    ("words", "reason"),
    [
        ("patroni --tolerate loss=5%", "was inconclusive: did not bite"),
        ("patroni --tolerate stal=5s", "unknown disturbance stal"),
        ("patroni --tolerate loss=nan", "above 0"),
        ("patroni --tolerate stall", "above 0"),
        ("pgpool --tolerate dcs=5s", "neither a DCS nor a monitor"),
        ("streaming", "no cluster manager to tune"),
    ],
)
def test_what_cannot_be_measured_is_an_error(words: str, reason: str) -> None:
    with pytest.raises(OutlastError, match=reason):
        tuned(f"{words} --rto 30s")


@pytest.mark.parametrize("profile", ["default", "fast"])
@pytest.mark.parametrize("system", ["patroni", "pg_auto_failover", "pgpool", "repmgr"])
def test_the_longest_timeouts_are_valid_and_within_the_objective(system: str, profile: str) -> None:
    def cluster(settings: Sequence[str]) -> ClusterSpec:
        return load_cluster(system, [f"profile={profile}", *settings])

    least, most = map(cluster, timings_within(90, cluster))
    assert knob_of(most).model(least).outage_s < 78 < knob_of(most).model(most).outage_s <= 90
    assert illegal_timing(least) == illegal_timing(most) == ""


def test_a_dominated_timing_is_not_on_the_pareto_front() -> None:
    measured = [
        Tolerance((), {"stall": Boundary(stall_s, None)}, (0, 0), outage_s, 1)
        for stall_s, outage_s in ((5, 8), (20, 25), (15, 25), (99, None))
    ]
    assert pareto_front(measured) == measured[:2]


def test_one_lucky_run_does_not_satisfy_an_objective() -> None:
    lucky = Tolerance((), {"stall": Boundary(28, 29)}, (20, 40), 35, 5)
    assert [lucky.shortfalls(60, {"stall": stall_s}) for stall_s in (20, 28)] == [[], ["stall"]]


@pytest.mark.parametrize(("setting", "ttls"), [("ttl=30", [30]), ("retry_timeout=10", [21, 54])])
def test_the_users_settings_are_kept_and_the_others_adapt(setting: str, ttls: list[int]) -> None:
    report = json.loads(tuned(f"patroni --rto 60s --within 9 --set patroni.{setting} --json"))
    assert [measured["values"]["ttl"] for measured in report["settings"]] == ttls

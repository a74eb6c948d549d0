"""Campaigns on a simulated executor with a known failure rate."""

from __future__ import annotations

import asyncio
import json
import os
import random
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import pytest
from reports import run_of

from outlast._internal.base.errors import HistoryError, UnavailableError
from outlast._internal.experiments.campaigns.campaign import Campaign, Until
from outlast._internal.experiments.campaigns.executor import TRIES_MAX, LocalExecutor, judged, start_outlast
from outlast._internal.experiments.campaigns.metrics import serving_metrics
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.experiments.campaigns.workers import WorkerExecutor
from outlast._internal.frontends.cli.main import run
from outlast._internal.lab.hosts.state import new_run_folder
from outlast._internal.lab.interfaces.http import fetch
from outlast._internal.results.checkers.base import Evidence, Verdict
from outlast._internal.results.checkers.overload import TOO_BUSY
from outlast._internal.results.history.attempts import InconclusiveAttempt
from outlast._internal.results.history.campaigns import CampaignPlan, CampaignRun, CampaignStore
from outlast._internal.results.report.campaign import cell_columns, lines_below
from outlast._internal.results.report.campaign_report import campaign_report
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.results.report.statistics import wilson

PLAIN: tuple[tuple[str, ...], ...] = ((),)
LOST = CheckResult("lost_writes", Verdict.FAIL, "3 of 9 are lost", 3, anomalies={"lost": 3},
                   evidence=(Evidence("one", details={"cause": "async"}),))  # fmt: skip
LATE = CheckResult("outage", Verdict.INVALID, f"{TOO_BUSY}: 40 s", 40, obstacle="overload")


def report(*checks: CheckResult) -> dict[str, Any]:
    verdict = checks[0].verdict if checks else "pass"
    return run_of("x", verdict, *checks, outage_s=20.0).to_document()


class Simulated:
    """An executor whose runs fail at random, by their seed. It acts as if killed after ``killed_after`` runs."""

    def __init__(
        self, rate: float, places: int = 3, busy: float = 0.0, killed_after: int | None = None
    ) -> None:
        self.places = places
        self.rate, self.busy, self.killed_after = rate, busy, killed_after
        self.begun: list[list[str]] = []
        self.at_once = self.most_at_once = 0
        self.tries: Counter[str] = Counter()

    async def run(self, words: Sequence[str]) -> RunEnd:
        self.begun.append(list(words))
        if self.killed_after is not None and len(self.begun) > self.killed_after:
            raise ConnectionError("killed")
        self.at_once += 1
        self.most_at_once = max(self.most_at_once, self.at_once)
        await asyncio.to_thread(int)  # let the other tasks run
        self.at_once -= 1
        self.tries[" ".join(words)] += 1
        rng = random.Random(f"{words}{self.tries[' '.join(words)]}")
        if rng.random() < self.busy:
            return RunEnd(2, report(LATE))
        rate = self.rate * 3 if "sync=off" in words else self.rate
        return RunEnd(1, report(LOST)) if rng.random() < rate else RunEnd(0, report())


def stored(folder: Path, cells: tuple[tuple[str, ...], ...] = PLAIN, seed: int = 1) -> CampaignStore:
    folder.mkdir(exist_ok=True)
    return CampaignStore.create(
        folder, CampaignPlan("x", cells, ("drill", "x"), seed, "outlast campaign x", "now", "d")
    )


async def test_a_killed_campaign_resumes_without_duplicate_or_lost_runs(tmp_path: Path) -> None:
    cells = (("sync=on",), ("sync=off",))
    store = stored(tmp_path, cells)
    with pytest.raises(ConnectionError):
        await Campaign(store, Simulated(0.2, killed_after=25), Until(30), lambda _text: None).run()
    with (tmp_path / "runs.jsonl").open("a") as rows:
        rows.write('{"settings": "sync=on", "numb')  # what was being written then
    again = CampaignStore.load(tmp_path)
    assert again.runs == store.runs and 20 <= len(again.runs) <= 25
    executor = Simulated(0.2)
    await Campaign(again, executor, Until(30), lambda _text: None).run()
    assert (len(executor.begun), executor.most_at_once) == (60 - len(store.runs), 3)
    whole = CampaignStore.load(tmp_path)
    assert sorted((run.settings, run.number) for run in whole.runs) == sorted(
        (settings, number) for (settings,) in cells for number in range(30)
    )
    alone = stored(tmp_path / "alone", cells)
    await Campaign(alone, Simulated(0.2, places=1), Until(30), lambda _text: None).run()
    assert sorted(alone.runs, key=str) == sorted(whole.runs, key=str)


async def test_an_overloaded_run_is_retried_and_never_counted(tmp_path: Path) -> None:
    said: list[str] = []
    store, executor = stored(tmp_path), Simulated(0.0, places=4, busy=0.4)
    await Campaign(store, executor, Until(50), said.append).run()
    [cell] = campaign_report(store).cells
    assert max(executor.tries.values()) == TRIES_MAX
    assert cell.runs == 50 and 0 < cell.runs - cell.counted < 10 and cell.failed == 0
    assert "inconclusive" in cell_columns(cell)[-1]
    assert any("limiting parallel runs to 1" in line for line in said)


async def test_every_inconclusive_attempt_stays_listed_and_a_failure_is_never_retried(tmp_path: Path) -> None:
    crash = RunEnd(70, {"error": {"message": "cannot connect with password=Winter2020x"}})
    ends = [RunEnd(2, report(LATE)), crash, RunEnd(1, report(LOST, LATE))]
    executor = AsyncMock(spec=["run", "places"], places=1, run=AsyncMock(side_effect=ends * 2))
    await Campaign(stored(tmp_path), executor, Until(1), print, tries=9).run()
    campaign = campaign_report(CampaignStore.load(tmp_path))
    text = "\n".join(lines_below(campaign))
    assert campaign.verdict == "fail"
    assert LATE.summary in text and "cannot connect" in text and "Winter2020x" not in text

    listed: list[InconclusiveAttempt] = []
    assert await judged(executor, [], "seed 1", listed.append) == ends[-1].document
    assert tuple(listed) == campaign.inconclusive_attempts


async def test_it_ends_at_the_first_failure_or_once_the_rate_is_known(tmp_path: Path) -> None:
    store = stored(tmp_path / "fail")
    await Campaign(store, Simulated(0.1, places=2), Until(1000, failure=True), lambda _text: None).run()
    assert [run.verdict for run in store.runs[:-2]] == ["pass"] * (len(store.runs) - 2)
    assert "fail" in {run.verdict for run in store.runs[-2:]}
    store = stored(tmp_path / "known")
    await Campaign(store, Simulated(0.1), Until(1000, within=0.1), lambda _text: None).run()
    [cell] = campaign_report(store).cells
    low, high = wilson(cell.failed, cell.counted)
    assert (high - low) / 2 <= 0.1 and cell.counted < 100
    store = stored(tmp_path / "late")
    await Campaign(store, Simulated(0.1), Until(1000, time_s=0), lambda _text: None).run()
    assert store.runs == [] and campaign_report(store).verdict == "invalid"


async def test_a_cell_that_cannot_run_here_is_left_out_with_its_reason(tmp_path: Path) -> None:
    class Refusing(Simulated):
        async def run(self, words: Sequence[str]) -> RunEnd:
            if "pgpool" in words:
                return RunEnd(64, {"error": {"message": "pgpool is not installed"}})
            return await super().run(words)

    store = stored(tmp_path, (("system=patroni",), ("system=pgpool",)))
    await Campaign(store, Refusing(0.0), Until(20), lambda _text: None).run()
    ran, left_out = campaign_report(store).cells
    assert (ran.counted, left_out.runs, left_out.skipped) == (20, 0, "pgpool is not installed")


async def test_differing_settings_are_detected_and_failures_are_grouped_by_signature(tmp_path: Path) -> None:
    store = stored(tmp_path, (("sync=on",), ("sync=off",)))
    await Campaign(store, Simulated(0.2), Until(60), lambda _text: None).run()
    found = campaign_report(store)
    assert found.verdict == "fail" and found.differences[0].rate.is_shown
    assert [group.signature for group in found.cells[0].failures] == ["lost_writes (async)"]
    text = "\n".join(lines_below(found))
    assert "sync=off compared with sync=on: failure rates differ" in text
    assert "downtimes do not differ" in text


def test_ten_thousand_runs_are_all_counted(tmp_path: Path) -> None:
    store = stored(tmp_path)
    rows = [CampaignRun("", number, number, "pass", outage_s=20 + number % 7) for number in range(10_000)]
    store.runs.extend(rows)
    assert campaign_report(store).cells[0].counted == 10_000


def test_a_campaign_is_locked_to_one_process_and_an_invalid_store_is_rejected(tmp_path: Path) -> None:
    store = stored(tmp_path)
    with store.locked(), pytest.raises(UnavailableError, match="another process"), store.locked():
        pass
    (tmp_path / "campaign.json").write_text('{"format": "outlast-matrix"}')
    with pytest.raises(HistoryError, match=r"campaign\.json"):
        CampaignStore.load(tmp_path)


def test_ls_runs_shows_a_campaigns_verdict(capsys: pytest.CaptureFixture[str]) -> None:
    store = stored(new_run_folder("campaign"))
    store.add(CampaignRun("", 0, 1, "pass"))
    assert run(["ls", "runs", "--json"]) == 0
    listed = [{"name": store.folder.name, "system": None, "verdict": "pass"}]
    assert json.loads(capsys.readouterr().out) == {"runs": listed}


def test_stores_are_kept_for_failures_alone(tmp_path: Path) -> None:
    store = stored(tmp_path)
    for name in ("failed", "killed", "passed"):
        (store.stores / name / "run").mkdir(parents=True)
    store.discard(str(store.stores / "passed" / "run"))
    assert not (store.stores / "passed").exists()
    store.add(CampaignRun("", 0, 1, "fail", store=str(store.stores / "failed" / "run")))
    store.close()
    assert [folder.name for folder in store.stores.iterdir()] == ["failed"]


@pytest.mark.parametrize(
    ("jobs", "cost", "places"), [(None, 0.06, 6), (None, 0.001, 9), (None, 0.6, 1), (3, 0.6, 3)]
)
async def test_parallelism_is_limited_by_cores_and_memory(
    jobs: int | None, cost: float, places: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Machine(LocalExecutor):
        async def _run_process(self, words: Sequence[str]) -> RunEnd:
            wanted = cost * self.places
            turn = asyncio.Event()
            asyncio.get_running_loop().call_soon(turn.set)
            await turn.wait()
            return RunEnd(0, {**report(), "lateness": {"wanted": wanted}})

    monkeypatch.setattr(os, "sched_getaffinity", lambda _pid: {0, 1})
    monkeypatch.setattr("outlast._internal.experiments.campaigns.executor._places_by_memory", lambda: 9)
    machine = Machine(jobs, tmp_path)
    await Campaign(stored(tmp_path), machine, Until(60), lambda _text: None).run()
    assert machine.places == places


def test_a_suite_on_two_systems_compares_each_drill_with_itself(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    page, begun = tmp_path / "live.html", []

    async def run_process(_executor: LocalExecutor, words: Sequence[str]) -> RunEnd:
        assert 'http-equiv="refresh"' in page.read_text()
        begun.append(" ".join(words))
        return (
            RunEnd(1, report(LOST)) if {"streaming", "primary-partition"} <= {*words} else RunEnd(0, report())
        )

    monkeypatch.setattr(WorkerExecutor, "_run_process", run_process)
    words = ["partition", "--system", "patroni,streaming", "--runs", "1", "--seed", "5"]
    assert run(["campaign", *words, "--html", str(page), "--json"]) == 1
    document = json.loads(capsys.readouterr().out)
    assert "drill primary-partition --system streaming --seed 5" in begun
    assert document["replay"] == " ".join(["outlast", "campaign", *words])
    assert document["first_bad"] == ["drill=primary-partition system=streaming"]
    assert {
        pair["settings"].replace("streaming", "patroni") == pair["base"] for pair in document["differences"]
    } == {True}
    assert 'http-equiv="refresh"' not in page.read_text()


async def test_prometheus_sees_runs_as_they_end(tmp_path: Path) -> None:
    store = stored(tmp_path, (("sync=off",),))
    with serving_metrics(0) as (metrics, port):
        metrics.store = store
        for number in range(2):
            store.add(CampaignRun("sync=off", number, 1, "fail", outage_s=3.0))
            text = (await fetch(f"http://127.0.0.1:{port}/metrics", timeout_s=30)).raw.decode()
            assert f'runs_total{{drill="x",settings="sync=off",verdict="fail"}} {number + 1}.0' in text
        with (
            pytest.raises(UnavailableError, match=f"cannot listen on 127.0.0.1:{port}"),
            serving_metrics(port),
        ):
            pass


class FailsOnReusedLabs(Simulated):
    """Fresh labs pass. Every run but the first that may reuse a lab does so, and fails."""

    async def run_reusing_lab(self, words: Sequence[str]) -> RunEnd:
        return RunEnd(1, report(LOST), on_reused_lab=True) if self.begun else await self.run(words)


@pytest.mark.parametrize("is_killed", [False, True])
async def test_a_failure_on_a_reused_lab_counts_and_is_repeated_on_a_fresh_one(
    is_killed: bool, tmp_path: Path
) -> None:
    store = CampaignStore.create(tmp_path, replace(stored(tmp_path).plan, reuse_labs=True))
    until = Until(10, failure=True)
    if is_killed:
        with pytest.raises(ConnectionError):
            await Campaign(store, FailsOnReusedLabs(0, places=1, killed_after=1), until, print).run()
        store = CampaignStore.load(tmp_path)
        assert "on a fresh lab: not repeated yet" in "".join(lines_below(campaign_report(store)))
    executor = FailsOnReusedLabs(0, places=1)
    await Campaign(store, executor, until, print).run()
    assert executor.begun[-1] == ["drill", "x", "--seed", "2"]
    document = campaign_report(CampaignStore.load(tmp_path)).to_document()
    [cell], [repeat] = document["cells"], document["fresh_repeats"]
    assert (document["verdict"], cell["counted"], cell["failed"], cell["reused"]) == ("fail", 2, 1, 1)
    assert (repeat["seed"], repeat["reused"]["verdict"], repeat["fresh"]["verdict"]) == (2, "fail", "pass")


@pytest.mark.parametrize(
    ("ends", "verdict"),
    [
        ("skip", "pass"),
        ("pass overload", "pass"),
        ("error pass", "pass"),
        ("overload", "invalid"),
        ("pass error", "invalid"),
    ],
)
def test_a_cell_that_is_untested_or_cut_short_rules_out_a_pass(
    ends: str, verdict: str, tmp_path: Path
) -> None:
    passed = CampaignRun("sync=off", 0, 1, "pass")
    rows = {
        "pass": passed,
        "skip": replace(passed, verdict="skipped"),
        "overload": replace(passed, verdict="invalid", signature="outage", reason=TOO_BUSY),
        "error": replace(passed, verdict="invalid", reason="the disk is full"),
    }
    store = stored(tmp_path, (("sync=on",), ("sync=off",)))
    store.runs = [replace(passed, settings="sync=on"), *(rows[end] for end in ends.split())]
    campaign = campaign_report(store)
    assert campaign.verdict == verdict
    assert ("the disk is full" in cell_columns(campaign.cells[1])[-1]) == ends.endswith("error")


def test_a_stated_seed_selects_the_campaign_to_resume(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(WorkerExecutor, "_run_process", AsyncMock(return_value=RunEnd(0, report())))
    command = ["campaign", "switchover", "--runs", "1"]
    assert run([*command, "--seed", "5"]) == 0
    assert run([*command, "--resume", "--seed", "7"]) == 64
    assert "seed 7" in capsys.readouterr().err
    assert run([*command, "--resume", "--seed", "5"]) == run([*command, "--resume"]) == 0


async def test_a_run_imports_nothing_from_the_working_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "colorsys.py").write_text("raise SystemExit(3)")
    monkeypatch.chdir(tmp_path)
    process = await start_outlast(
        ["colorsys"], tmp_path, asyncio.subprocess.DEVNULL, asyncio.subprocess.DEVNULL
    )
    await process.communicate()
    assert process.returncode == 0

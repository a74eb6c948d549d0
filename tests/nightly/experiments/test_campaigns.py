"""Campaigns from the command line: a killed one leaves nothing behind and can be resumed."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

import pytest
from program import command, outlast, outlast_in_process
from waiting import until

from outlast._internal.lab.hosts.state import labs_folder, runs_folder

QUICK = """
name: quick
workload: {append: {clients: 8, rate: 100/s}}
timeline:
  - {at: 1s, fault: process_kill, on: primary, heal: 1s}
duration: 4s
"""


@pytest.mark.slow
def test_a_killed_campaign_leaves_no_lab_and_can_be_resumed(tmp_path: Path) -> None:
    drill = tmp_path / "quick.yaml"
    drill.write_text(QUICK)
    words = ("campaign", str(drill), "--profile", "fast", "--jobs", "2", "--json")
    with subprocess.Popen(
        command(*words, "--runs", "40", "--seed", "3"), stdout=subprocess.DEVNULL
    ) as killed:
        until(lambda: [*runs_folder().glob("*/runs.jsonl")], "the first run to end", 120)
        killed.kill()
    until(lambda: not [*labs_folder().iterdir()], "the runs under way to remove their labs")
    [folder] = runs_folder().iterdir()
    before = (folder / "runs.jsonl").read_text().splitlines()
    done = outlast(*words, "--runs", str(len(before) + 1), "--resume")
    assert done.code == 0, done.err
    after = (folder / "runs.jsonl").read_text().splitlines()
    assert after[: len(before)] == before
    assert sorted(json.loads(row)["number"] for row in after) == list(range(len(before) + 1))
    [cell] = done.json["cells"]
    assert (cell["counted"] + cell["invalid"], cell["failed"]) == (len(after), 0)
    assert [*(folder / "stores").iterdir()] == []
    assert outlast("report", folder.name, "--json").json == done.json


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["nonsense"], "nonsense"),
        (["primary-power-off", "nonsense"], "nonsense"),
        (["switchover", "--system", "patroni,nonsense"], "nonsense"),
        (["chaos", "nonsense"], "nonsense"),
        (["primary-power-off", "--until", "ci=80%"], "ci=5%"),
        (["chaos", "--reuse-labs"], "permanently changed"),
        (
            [
                "primary-power-off",
                "--reuse-labs",
                "--set",
                "timeline=[{at: 1s, fault: slot_drop, on: primary}]",
            ],
            "permanently changed",
        ),
        (["switchover", "--reuse-labs", "--set", "backup=on"], "WAL archive"),
        (["switchover", "--reuse-labs", "--executor", "dask://127.0.0.1:1"], "local executor"),
        (["primary-power-off", "--resume"], "omit --resume"),
        (
            ["primary-power-off", "--set", "nodes=" + ",".join(map(str, range(101)))],
            "too many combinations: 101",
        ),
        (["primary-power-off", "--set", "sync=on,perhaps"], "perhaps"),
    ],
)
def test_bad_usage_is_refused_before_a_lab_is_made(words: list[str], message: str) -> None:
    done = outlast_in_process("campaign", *words)
    assert (done.code, done.out) == (64, ""), done.err
    assert message in done.err
    assert "Traceback" not in done.err
    assert [*runs_folder().iterdir()] == []


SPLIT = """
name: split
workload: {append: {clients: {follow: 8, pinned: on}, rate: 200/s}}
timeline:
  - {at: 1s, fault: net_delay, on: one-standby, heal: 1s, params: {delay_ms: 20}}
  - {at: 5s, fault: net_partition, on: primary, heal: 26s, params: {kind: isolate, clients: none}}
duration: 34s
checks: {acked_lost: 0}
"""


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_a_campaigns_failure_shrinks_to_the_fault_that_causes_it(tmp_path: Path) -> None:
    drill, smallest = tmp_path / "split.yaml", tmp_path / "smallest.yaml"
    drill.write_text(SPLIT)
    failed = outlast(
        "campaign", str(drill), "--profile", "fast", "--set", "sync=off", "--runs", "1", "--json"
    )
    assert failed.code == 1, failed.err
    [[signature]] = [cell["signatures"] for cell in failed.json["cells"]]
    assert signature["signature"] == "lost_writes (async)"
    words = ("--fails", "1", "--of", "1", "--runs", "1", "--faults-only", "--out", str(smallest), "--json")
    done = outlast("shrink", signature["store"], *words, timeout_s=400)
    assert done.code == 0, done.err
    assert (done.json["faults"], done.json["faults_before"], done.json["fails"]) == (1, 2, 1)
    assert done.json["from"] == signature["store"]
    text = smallest.read_text()
    assert "net_partition" in text and "net_delay" not in text and "sync: off" in text


def test_only_a_failed_run_can_be_shrunk(tmp_path: Path) -> None:
    from outlast._internal.results.history.history import History
    from outlast._internal.results.history.sketch import sketch
    from outlast._internal.results.history.store import RunDocument, save_run

    run = RunDocument("x", "patroni", "fast", 7, "outlast drill x", "now", "pass")
    save_run(tmp_path / "x", History(sketch("")), run)
    for source, message in (("nonsense", "not a stored run"), (str(tmp_path / "x"), "did not fail")):
        done = outlast_in_process("shrink", source)
        assert (done.code, done.out) == (64, ""), done.err
        assert message in done.err and "Traceback" not in done.err

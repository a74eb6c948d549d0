"""``outlast search --simulate`` on Patroni's own code, in worker processes. No lab is started."""

from __future__ import annotations

import os
import shlex
import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest
from program import command, outlast, outlast_in_process
from waiting import until
from wheel_env import uv

from outlast._internal.base.config import load_cluster
from outlast._internal.base.config.writing import written_drill
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.experiments.simulated.batch import simulation
from outlast._internal.experiments.simulated.findings import scenario_drill

SIMULATE = ("search", "--simulate", "--profile", "fast")
QUORUM = (*SIMULATE, "--set", "sync=quorum", "--json")


def test_suspects_are_valid_drills_that_replay_exactly_and_get_no_verdict(tmp_path: Path) -> None:
    words = (*SIMULATE, "--set", "sync=off", "--runs", "20", "--seed", "1", "--keep-going")
    done = outlast(*words, "--out", str(tmp_path), "--json")
    assert (done.code, done.json["scenarios"], done.json["errors"]) == (2, 20, []), done.err
    assert "verdict" not in done.json
    assert done.json["not_modelled"]
    first = done.json["suspects"][0]
    assert (first["kind"], len(first["shape"])) == ("lost_writes", 1)
    for suspect in done.json["suspects"]:
        assert outlast_in_process("validate", suspect["drill_file"]).code == 0
    replayed = outlast(*shlex.split(first["replay"])[1:], "--json").json["run"]
    assert replayed["log"]
    assert {**replayed, "log": []} == first["run"]
    assert "drill files from another search" in outlast_in_process(*words, "--out", str(tmp_path)).err


def test_every_scenario_is_a_drill_that_validate_accepts(tmp_path: Path) -> None:
    spec, file = load_cluster("patroni", ["ports={}", "sync=on"]), tmp_path / "scenario.yaml"
    with simulation(spec) as (_simulator, space):
        for seed in range(15):
            file.write_text(written_drill(scenario_drill(space, space.draw(seed)), spec))
            done = outlast_in_process("validate", str(file))
            assert done.code == 0, done.err


def test_the_search_finds_that_quorum_commit_loses_writes_without_a_watchdog() -> None:
    done = outlast(*QUORUM, "--runs", "200", "--seed", "8", timeout_s=300)
    assert (done.code, done.json["errors"]) == (2, [])
    lost = [suspect["shape"] for suspect in done.json["suspects"] if suspect["kind"] == "lost_writes"]
    assert any(
        shape[0].endswith("(manager) on primary") and shape[1:] == ["net_partition (dcs-only) on standby"]
        for shape in lost
    ), lost


def test_ctrl_c_reports_what_was_found_and_leaves_nothing(tmp_path: Path) -> None:
    (scratch := tmp_path / "tmp").mkdir()
    words = command(*SIMULATE, "--set", "sync=off", "--keep-going", "--jobs", "1", "--runs", "5000000")
    with (
        (log := tmp_path / "log").open("w") as err,
        subprocess.Popen(
            words, stdout=subprocess.PIPE, stderr=err, text=True, env={**os.environ, "TMPDIR": str(scratch)}
        ) as search,
    ):
        try:
            until(lambda: "scenarios simulated" in log.read_text(), "the first batch", 120)
            until(psutil.Process(search.pid).children, "the next worker")
            workers = psutil.Process(search.pid).children(recursive=True)
            search.send_signal(signal.SIGINT)
            out, _ = search.communicate(timeout=scaled(60))
        finally:
            search.kill()
    assert search.returncode == 130
    assert "suspected  Data loss" in out
    assert "confirm  outlast drill " in out
    assert "PASS" not in out
    assert "FAIL" not in out
    assert [worker for worker in workers if worker.is_running()] == list(scratch.iterdir()) == []


@pytest.mark.slow
@pytest.mark.timeout(1200)
def test_the_leaderless_switchover_is_found_on_patroni_4_0_4_and_gone_on_4_0_5(tmp_path: Path) -> None:
    def switchovers(version: str) -> list[dict[str, str]]:
        uv("venv", "--python", sys.executable, tmp_path / version)
        uv("pip", "install", "--python", tmp_path / version, f"patroni[etcd3,psycopg2-binary]=={version}")
        words = ("--bin", f"patroni={tmp_path / version}", "--runs", "1000", "--seed", "1", "--keep-going")
        found = outlast(*QUORUM, *words, timeout_s=500).json
        assert (found["simulated"], found["errors"]) == (f"Patroni {version}", [])
        return [
            suspect
            for suspect in found["suspects"]
            if suspect["kind"] == "no_failover"
            and [step.rpartition(" on ")[2] for step in suspect["shape"]] == ["standby", "primary"]
            and suspect["shape"][1].startswith("switchover")
        ]

    suspect, *_ = switchovers("4.0.4")
    assert switchovers("4.0.5") == []
    again = (*shlex.split(suspect["replay"])[1:], "--json", "--bin", f"patroni={tmp_path / '4.0.5'}")
    assert outlast(*again).json["run"]["outage_s"] < 5

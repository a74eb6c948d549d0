"""``outlast assess`` on real clusters."""

from __future__ import annotations

import json
import shlex
import signal
import subprocess
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest
from program import command, outlast
from residue import traces
from skips import needs
from waiting import until

import outlast as api
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.state import labs_folder, runs_folder

pytestmark = pytest.mark.lab

PATRONI_YML = """\
scope: orders
name: db1
etcd3: {hosts: "10.20.0.21:2379"}
bootstrap:
  dcs:
    ttl: 30
    loop_wait: 10
    retry_timeout: 10
    postgresql: {use_pg_rewind: true, parameters: {wal_log_hints: "on"}}
postgresql: {listen: "0.0.0.0:5432", data_dir: /var/lib/postgresql/data}
"""


def confirmed(result: dict[str, Any], kind: str) -> list[dict[str, Any]]:
    return [one for one in result["findings"] if (one["kind"], one["status"]) == (kind, "confirmed")]


@pytest.mark.parametrize(
    ("option", "message"),
    [("--set=version=14", "outlast install postgresql 14"), ("--bin=patroni=missing", "bin.patroni")],
)
def test_a_missing_program_is_refused_before_anything_is_stored(
    option: str, message: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OUTLAST_CACHE", str(tmp_path / "cache"))
    done = outlast("assess", "patroni", option, "--no-fetch")
    assert done.code == 64 and message in done.err, done.err
    assert not [*runs_folder().glob("*")]


def test_ctrl_c_reports_the_loss_found_so_far_and_leaves_no_lab(tmp_path: Path) -> None:
    log, page, junit = tmp_path / "log", tmp_path / "report.html", tmp_path / "report.xml"
    words = ["assess", "patroni", "--profile=fast", "--set=sync=off", "--no-simulate", "--jobs=1", "--json"]
    words += ["--html", str(page), "--junit", str(junit)]
    with (
        log.open("w") as file,
        subprocess.Popen(command(*words), stdout=subprocess.PIPE, stderr=file) as running,
    ):
        try:
            until(lambda: "committed writes were lost" in log.read_text(), "the first finding", 150)
            until(lambda: [*labs_folder().iterdir()], "the next lab", 60)
            running.send_signal(signal.SIGINT)
            result = json.loads(running.communicate(timeout=scaled(60))[0])
        finally:
            running.kill()
    assert (running.returncode, result["verdict"], result["ended"]) == (130, "fail", "interrupted")
    [finding] = confirmed(result, "lost_writes")
    assert finding["acked_lost"] > 0 and finding["by_design"] and "asynchronous" in finding["cause"]
    assert finding["lost_window_s"] > 0 and finding["timeline"]
    assert (finding["remedy"]["settings"], finding["remedy"]["verified"]) == ({"sync": "on"}, False)
    assert outlast("validate", finding["drill_file"]).code == 0
    assert "Data loss" in page.read_text() and ElementTree.parse(junit).findall(".//failure")
    assert ([*labs_folder().iterdir()], traces(tmp_path / "state")) == ([], [])


@pytest.mark.slow
@pytest.mark.alone
@pytest.mark.timeout(1500)
def test_asynchronous_patroni_without_a_watchdog_gets_two_verified_remedies(tmp_path: Path) -> None:
    (file := tmp_path / "patroni.yml").write_text(PATRONI_YML)
    done = outlast("assess", str(file), "--json", "--no-simulate", "--budget=18m", timeout_s=1200)
    assert (done.code, done.json["verdict"]) == (1, "fail"), done.err
    for kind in ("lost_writes", "two_writers"):
        assert any(one["remedy"] and one["remedy"]["verified"] for one in confirmed(done.json, kind)), (
            done.err
        )
    replay = shlex.split(confirmed(done.json, "two_writers")[0]["replay"])
    assert outlast(*replay[1:], "--exitfirst", timeout_s=200).code == 1


@pytest.mark.slow
@pytest.mark.alone
@pytest.mark.timeout(900)
def test_strict_patroni_with_a_watchdog_neither_loses_writes_nor_has_two_writers() -> None:
    result = api.assess("patroni", sync="strict", watchdog=True, budget="14m")
    assert {"primary-partition", "manager-kill", "primary-power-off"} <= {row.name for row in result.tested}
    assert not {"lost_writes", "two_writers"} & {
        one.kind for one in result.findings if one.status == "confirmed"
    }
    assert result.simulated and result.simulated.scenarios > 0


@pytest.mark.slow
@pytest.mark.alone
@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    "system",
    [
        pytest.param("pg_auto_failover", marks=needs("pg_autoctl")),
        pytest.param("repmgr", marks=needs("repmgr")),
    ],
)
def test_a_manager_without_a_simulation_is_assessed_on_its_standard_failures(system: str) -> None:
    result = outlast("assess", system, "--profile=fast", "--budget=4m", "--json", timeout_s=300).json
    assert {"primary-partition", "primary-power-off"} <= {row["name"] for row in result["tested"]}
    assert result["simulated"] is None
    assert any("does not support simulation" in item["reason"] for item in result["not_tested"])

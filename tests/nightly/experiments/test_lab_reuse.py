"""Labs that are reused by the pytest fixture and by campaigns, on real clusters."""

from __future__ import annotations

import json
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from program import command, outlast
from waiting import until

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.state import labs_folder, runs_folder

pytestmark = pytest.mark.lab

PROJECT = """
import psycopg, pytest

pytestmark = pytest.mark.ha_cluster("patroni", nodes=2, sync="off", profile="fast", reuse=True, fast_forward=True)
labs = []

def execute(cluster, *statements):
    with psycopg.connect(cluster.dsn(), autocommit=True) as db:
        for statement in statements:
            db.execute(statement)

CREATE = ('CREATE TABLE "or;ders" (id serial PRIMARY KEY)', "CREATE TYPE mood AS ENUM ('ok')", "CREATE SCHEMA s")

def test_first(ha_cluster):
    labs.append(ha_cluster.name)
    execute(ha_cluster, *CREATE)
    with ha_cluster.inject("host_power_off", on="primary"):
        ha_cluster.wait_until("failed-over")

def test_gets_the_same_lab_without_its_tables(ha_cluster):
    assert ha_cluster.name == labs[0]
    execute(ha_cluster, *CREATE, "ALTER ROLE CURRENT_USER SET work_mem = '1MB'")

def test_gets_a_fresh_lab_after_a_changed_setting(ha_cluster):
    assert ha_cluster.name != labs[0]
    labs.append(ha_cluster.name)

def test_fails_on_the_reused_lab_only(ha_cluster):
    assert ha_cluster.name not in labs
"""


def test_the_fixture_resets_a_lab_and_repeats_a_failure_on_a_fresh_one(tmp_path: Path) -> None:
    (tmp_path / "test_project.py").write_text(PROJECT)
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "--ha-required", "--log-level=INFO", "--junitxml=junit.xml"],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        timeout=scaled(240),
        check=False,
    )
    assert "1 failed, 3 passed" in done.stdout, done.stdout
    assert "FAILED test_project.py::test_fails_on_the_reused_lab_only" in done.stdout
    assert "failed on a reused lab; on a fresh lab it passed" in done.stdout
    assert 'name="outlast_on_fresh_lab" value="passed"' in (tmp_path / "junit.xml").read_text()
    assert [*labs_folder().iterdir()] == []


QUICK = """
cluster: {nodes: 2, profile: fast, sync: off}
workload: {append: {clients: 2, rate: 20/s}}
timeline:
  - {at: 0.5s, fault: net_delay, on: one-standby, heal: 0.5s, params: {delay_ms: 5}}
duration: 1.5s
"""
LOSES_WRITES = """
cluster: {nodes: 2, profile: fast, sync: off}
workload: {append: {clients: 2, rate: 20/s}}
timeline:
  - {at: 0.5s, fault: net_partition, on: one-standby, heal: 3s}
  - {at: 2s, fault: host_power_off, on: primary, heal: after_failover}
duration: 6s
fast_forward: on
"""


@pytest.mark.parametrize("how", [signal.SIGKILL, pytest.param(signal.SIGINT, marks=pytest.mark.slow)])
def test_a_campaign_reuses_its_lab_and_leaves_nothing_when_it_is_ended(tmp_path: Path, how: int) -> None:
    drill = tmp_path / "quick.yaml"
    drill.write_text(QUICK)

    def rows() -> list[dict[str, object]]:
        texts = (path.read_text().rpartition("\n")[0] for path in runs_folder().glob("*/runs.jsonl"))
        return [json.loads(line) for text in texts for line in text.splitlines()]

    words = ("campaign", str(drill), "--reuse-labs", "--jobs", "1", "--runs", "100")
    with subprocess.Popen(command(*words), stdout=subprocess.DEVNULL) as campaign:
        try:
            until(lambda: any(row["on_reused_lab"] for row in rows()), "a run on a reused lab", 120)
        finally:
            campaign.send_signal(how)
    until(lambda: not [*labs_folder().iterdir()], "the worker to remove its lab")
    [folder] = runs_folder().iterdir()
    [cell] = outlast("report", folder.name, "--json").json["cells"]
    assert (cell["failed"], cell["reused"] > 0) == (0, True)


@pytest.mark.slow
def test_a_campaign_keeps_the_stores_of_a_failure_on_a_reused_lab_and_of_its_repeat(tmp_path: Path) -> None:
    good, bad = tmp_path / "good.yaml", tmp_path / "bad.yaml"
    good.write_text(QUICK)
    bad.write_text(LOSES_WRITES)
    words = ("--reuse-labs", "--jobs", "1", "--runs", "1", "--json")
    done = outlast("campaign", str(good), str(bad), *words, timeout_s=240)
    assert done.code == 1, done.err
    [repeat] = done.json["fresh_repeats"]
    stores = {repeat[lab]["store"] for lab in ("reused", "fresh")}
    assert [outlast("report", store, "--json").json["verdict"] for store in stores] == ["fail", "fail"]
    assert [*labs_folder().iterdir()] == []

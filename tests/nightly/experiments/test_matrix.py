"""The same drill on several systems, from the command line."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from program import outlast, outlast_in_process

QUICK = """
name: quick
workload: {append: {clients: 8, rate: 100/s}}
timeline:
  - {at: 1s, fault: process_kill, on: primary}
duration: 6s
"""


@pytest.mark.slow
def test_a_matrix_compares_systems_and_explains_a_skipped_one(tmp_path: Path) -> None:
    drill = tmp_path / "quick.yaml"
    drill.write_text(QUICK)
    words = ("--systems", "patroni,etcd", "--drills", str(drill), "--profiles", "fast", "--seed", "3")
    ran = outlast("matrix", *words, "--json")
    assert ran.code == 0, ran.err
    shown = ran.json
    assert (shown["verdict"], shown["complete"], len(shown["drills"])) == ("pass", True, 1)
    measured, skipped = shown["cells"]
    assert (measured["system"], measured["runs"], measured["acked_lost"]) == ("patroni", 1, 0)
    assert 0 < measured["outage_s"]["median"] <= measured["model"]["outage_s"]
    assert (skipped["verdict"], skipped["outage_s"]) == ("skipped", None)
    assert "etcd" in skipped["reason"]
    again = outlast("report", shown["store"], "--json")
    assert again.json == shown
    told = outlast("report", Path(shown["store"]).name)
    assert "within" not in told.err
    assert "PASS  1 of 2 combinations passed, 1 skipped (1 run each)." in told.out
    assert outlast("ls", "labs", "--json").json == {"labs": []}


@pytest.mark.slow
def test_a_cell_runs_through_the_route_of_its_drill() -> None:
    words = ("--systems", "patroni", "--profiles", "fast", "--drills", "balancer-through-failover")
    ran = outlast("matrix", *words, "--json", timeout_s=300)
    (cell,), (run,) = ran.json["cells"], ran.json["drills"]
    assert (cell["verdict"], cell["runs"], cell["acked_lost"]) == ("pass", 1, 0), ran.err
    stored = json.loads((Path(run["store"]) / "run.json").read_text())["document"]
    assert stored["notes"]["route"] == "haproxy"
    assert "starting haproxy" in ran.err


def test_a_route_that_a_system_cannot_have_skips_its_cell_once() -> None:
    words = ("--systems", "etcd", "--drills", "kv-partition", "--set", "route=haproxy", "--runs", "3")
    done = outlast_in_process("matrix", *words, "--json")
    assert (done.json["verdict"], done.json["complete"], done.json["drills"]) == ("invalid", True, [])
    assert [(cell["profile"], cell["verdict"]) for cell in done.json["cells"]] == [
        ("default", "skipped"),
        ("fast", "skipped"),
    ]
    assert all("haproxy" in cell["reason"] for cell in done.json["cells"])
    assert "run 2 of 3" not in done.err


def test_the_default_systems_are_those_with_postgresql_servers() -> None:
    # None of them can run a drill of a replicated log, so no lab is started.
    done = outlast_in_process("matrix", "--drills", "raft-leader-kill", "--profiles", "fast", "--json")
    assert done.json["systems"] == ["patroni", "pg_auto_failover", "repmgr", "streaming", "pgpool"]
    assert {cell["verdict"] for cell in done.json["cells"]} == {"skipped"}


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["--systems", "patroni,nonsense"], "nonsense"),
        (["--drills", "nonsense"], "nonsense"),
        (["--profiles", "slow"], "slow"),
        (["--systems", "patroni,,etcd"], "empty name"),
        (["--systems", "patroni,patroni"], "twice"),
        (["--runs", "0"], "0"),
    ],
)
def test_bad_usage_is_refused_before_a_lab_is_made(words: list[str], message: str) -> None:
    done = outlast_in_process("matrix", *words)
    assert (done.code, done.out) == (64, ""), done.err
    assert message in done.err
    assert "Traceback" not in done.err

"""The command line in a subprocess: its commands, output and exit codes."""

from __future__ import annotations

from pathlib import Path
from xml.etree import ElementTree

import pytest
from program import USERS, outlast

pytestmark = pytest.mark.lab


@pytest.mark.parametrize("user", USERS[-1:])
def test_a_cluster_starts_serves_queries_and_leaves_no_residue(user: str) -> None:
    up = outlast("up", "patroni", "--profile", "fast", "--json", user=user)
    assert up.code == 0, up.err
    assert up.json["system"] == "patroni"
    assert 0 < up.json["writable_s"] <= up.json["ready_s"]
    try:
        status = outlast("status", "--json", user=user)
        assert status.code == 0, status.err
        shown = status.json
        assert (shown["ready"], shown["primary"], shown["profile"]) == (True, "pg-node-1", "fast")
        roles = [node["role"] for node in shown["nodes"]]
        assert roles == ["primary", "standby", "standby", "dcs"]
        standbys = [node for node in shown["nodes"] if node["role"] == "standby"]
        assert all(node["state"] == "streaming" and node["slot_active"] for node in standbys)
        (sync,) = [node["name"] for node in standbys if node["sync"] == "sync"]
        for node in shown["nodes"][:3]:
            asked = outlast(
                "psql", "--node", node["name"], "-At", "-c", "select inet_server_addr()", user=user
            )
            assert asked.out.strip() == node["address"], asked.err
        wrote = outlast("psql", "-c", "create table t as select 1 as x", user=user)
        assert wrote.code == 0, wrote.err
        other = next(node["name"] for node in standbys if node["name"] != sync)
        refused = outlast("switchover", "--to", other, user=user)
        assert (refused.code, f"can be promoted; choose {sync}" in refused.err) == (1, True), refused.err
        moved = outlast("switchover", "--to", sync, "--json", user=user)
        assert moved.code == 0, moved.err
        assert moved.json["primary"] == sync
        assert outlast("status", "--json", user=user).json["primary"] == sync
        lines = outlast("logs", "pg-node-3", "--json", user=user).json["logs"]
        assert any("pg-node-3" in line for log in lines for line in log["lines"])
        watched = outlast("status", "--watch", "--for", "0.5", user=user)
        assert watched.code == 0, watched.err
        assert f"{sync} primary running" in watched.out
        inside = outlast("exec", "pg-node-1", "hostname", user=user)
        assert (inside.code, inside.out) == (0, "pg-node-1\n")
    finally:
        down = outlast("down", "--json", user=user)
    assert down.code == 0, down.err
    assert down.json["residue"] == []
    assert [lab["lab"] for lab in down.json["labs"]] == ["patroni"]
    assert outlast("down", "--all", "--json", user=user).json == {"labs": [], "residue": []}


@pytest.mark.parametrize("user", USERS[:1])
def test_a_failover_passes_and_can_be_reported_and_judged_again(user: str, tmp_path: Path) -> None:
    drill = tmp_path / "quick.yaml"
    drill.write_text(
        "workload: {append: {clients: 4, rate: 10/s}}\n"
        "timeline:\n  - {at: 1s, fault: host_power_off, on: primary, heal: after_failover}\n"
        "duration: 180s\n"
        "until: recovered\n"
        "checks: {outage_s: 90s}\n"  # other tests run beside this one
    )
    report = tmp_path / "report.xml"
    words = ("--profile", "fast", "--seed", "5", "--json", "--junit", str(report))
    ran = outlast("drill", str(drill), *words, user=user)
    document = ran.json
    assert (ran.code, document["verdict"]) == (0, "pass"), document["checks"]
    assert (document["acked_lost"], document["replicas_equal"]) == (0, True)
    assert len({change["node"] for change in document["transitions"] if change["role"] == "primary"}) == 2
    assert document["replay"].endswith("--seed 5")
    suite = ElementTree.parse(report).getroot()[0]
    assert (suite.get("failures"), suite.get("errors")) == ("0", "0")
    assert [case.get("name") for case in suite.iter("testcase")] == [
        *(check["name"] for check in document["checks"]),
        "verdict",
    ]
    assert document["ops"]["ok"] == document["acked"] > 0
    store = document["store"]
    assert outlast("check", store, "--json", user=user).json["verdict"] == "pass"
    again = outlast("report", Path(store).name, "--json", user=user).json
    assert {key: again[key] for key in ("acked", "outage_s", "faults")} == {
        key: document[key] for key in ("acked", "outage_s", "faults")
    }
    told = outlast("report", store, user=user)
    assert told.out.startswith("PASS  ") and "quick on patroni" in told.out
    assert outlast("ls", "labs", "--json", user=user).json == {"labs": []}

"""The commands that start, inspect and remove a lab."""

from __future__ import annotations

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

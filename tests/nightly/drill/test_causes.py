"""On a real cluster, a finding names a cause that only the processes show, and names it again offline."""

from __future__ import annotations

from pathlib import Path

import pytest
from program import outlast

pytestmark = pytest.mark.lab

DRILL = """
cluster: {profile: fast, nodes: 2, sync: strict}
workload: {append: {clients: 2, rate: 20/s}}
timeline: [{at: 1s, fault: net_partition, on: primary, heal: 8s, params: {kind: replication-only}}]
duration: 12s
checks: {outage_s: 2}
"""


def test_commits_that_wait_for_a_standby_are_named_as_the_cause_of_the_outage(tmp_path: Path) -> None:
    file = tmp_path / "standby-cut-off.yaml"
    file.write_text(DRILL)
    run = outlast("drill", str(file), "--json").json
    again = outlast("check", run["store"], "--json").json
    cause, offline = (
        next(check["cause"] for check in document["checks"] if check["name"] == "outage")
        for document in (run, again)
    )
    assert cause["rule"] == "synchronous-standby-wait-none-left"
    assert any(line["log"] == "processes" and "INSERT waiting for" in line["text"] for line in cause["lines"])
    assert offline == cause

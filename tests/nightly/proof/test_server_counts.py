"""The commits that the servers show as lost agree with the append workload's own history."""

import json
import sys
from pathlib import Path

import pytest
from checkout import CHECKOUT
from program import outlast

from outlast._internal.results.history.store import load_run

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(600)]
PROGRAM = CHECKOUT / "tests/support/append_program.py"


def fault(name, at=3, on="primary", heal="after_failover", **params):
    return {"at": at, "fault": name, "on": on, "heal": heal, "params": params}


TIMELINES = {
    "partition": [fault("net_partition")],
    "behind-a-proxy": [fault("net_partition", peers="nodes"), fault("net_partition", at=4, peers="dcs")],
    "clients-cut": [fault("net_partition", clients="cut")],
    "replies-dropped": [fault("net_partition", kind="one-way-out", clients="cut")],
    "power-off": [fault("host_power_off")],
    "lag-then-power-off": [
        fault("net_partition", heal=8, kind="replication-only"),
        fault("host_power_off", at=5),
    ],
    "frozen": [fault("host_frozen")],
    "kill": [fault("process_kill", heal=5, process="postgres")],
    "switchover": [{"at": 3, "action": "switchover", "on": "primary"}],
    "two-failovers": [fault("net_partition"), fault("net_partition", at=55)],
}
LOSING = {"partition", "behind-a-proxy", "lag-then-power-off", "two-failovers"}
RUNS = [
    *((name, f"--set sync={sync}") for name in TIMELINES for sync in ("off", "strict")),
    *((name, "--set sync=on") for name in ("partition", "power-off", "two-failovers")),
    ("partition", "--set sync=quorum"),
    ("power-off", "--set sync=quorum"),
    ("partition", "--set sync=on --set postgresql.parameters.synchronous_commit=local"),
    ("behind-a-proxy", "--set sync=off --route haproxy"),
    ("behind-a-proxy", "--set sync=off --route pgbouncer --set version=16"),
    ("partition", "--set sync=off --system repmgr"),
    ("partition", "--set sync=off --system streaming"),
    ("partition", "--set sync=on --system pg_auto_failover"),
]


@pytest.mark.parametrize(("name", "options"), RUNS)
def test_only_uncertain_commits_differ(tmp_path, name, options):
    command = {
        "argv": [sys.executable, str(PROGRAM), "4", "200"],
        "stored_ids": "SELECT id FROM outlast_append",
        "acked_ids": r"acknowledged (\d+)",
    }
    drill = {
        "workload": {"command": command},
        "timeline": TIMELINES[name],
        "duration": 150,
        "until": "recovered",
    }
    (tmp_path / "drill.json").write_text(json.dumps(drill))
    done = outlast(
        "drill", str(tmp_path / "drill.json"), "--profile", "fast", "--json", *options.split(), timeout_s=400
    )
    assert done.json.get("program"), done.out + done.err
    history, _ = load_run(Path(done.json["store"]))
    (record,), servers = history.programs, done.json["program"]
    print(
        f"{name} {options}: history {record.ids.missing}, servers {servers['lost']} + {servers['uncertain']} uncertain"
    )
    assert record.ids.acked > 400 and record.gaps == ()
    assert servers["lost"] <= record.ids.missing <= servers["lost"] + servers["uncertain"]
    if name in LOSING and ("sync=off" in options or "local" in options):
        assert servers["lost"] > 0.8 * record.ids.missing > 0
    elif "sync=off" not in options:
        assert (servers["lost"], servers["uncertain"]) == (0, 0)
    if name == "two-failovers":
        logs = "".join(path.read_text() for path in Path(done.json["store"]).glob("logs/*"))
        assert history.final.timeline >= 3 and logs.count("running pg_rewind") >= 2

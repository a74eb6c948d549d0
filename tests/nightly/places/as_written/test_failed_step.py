"""A sequential drill whose first step leaves a standby unable to start."""

import json
import shutil

import pytest
from checkout import CHECKOUT
from program import outlast
from skips import needs

pytestmark = [pytest.mark.lab, pytest.mark.timeout(300)]
CONF = "etc/postgresql/15/main/postgresql.conf"
LOWER = f"sed -i 's/^max_connections.*/max_connections = 120/' /{CONF}; systemctl restart postgresql"


@needs("ip", "repmgr", "pgbouncer")
@pytest.mark.parametrize("ending", ["", " || true"])
def test_the_drill_stops_there_and_shows_the_servers_own_error(tmp_path, ending):
    cluster = shutil.copytree(CHECKOUT / "benchmarks/detection_corpus/clusters/repmgr", tmp_path / "cluster")
    for conf in cluster.glob(f"db?/{CONF}"):
        conf.write_text(conf.read_text() + "max_connections = 200\n")
    steps = [
        {"at": at_s, "action": "command", "on": host, "params": {"run": LOWER + ending}}
        for at_s, host in ((2, "db2"), (5, "db3"))
    ]
    drill = {
        "workload": {"append": {"clients": 2, "rate": 20}},
        "sequential": True,
        "timeline": steps,
        "duration": 8,
        "recovery": 5,
        "checks": {"acked_lost": 0, "outage_s": 10},
    }
    (tmp_path / "drill.json").write_text(json.dumps(drill))
    done = outlast("drill", str(tmp_path / "drill.json"), "--system", str(cluster), timeout_s=250)
    printed = " ".join(done.out.split())
    assert done.code == 1, done.out + done.err
    assert "recovery aborted because of insufficient parameter settings" in printed
    assert "wal_sender_timeout" not in printed
    report = outlast("report", "last", "--json").json
    assert [fault["targets"] for fault in report["faults"]] == [["db2"]]
    checks = {check["name"]: check for check in report["checks"]}
    assert checks["recovery"]["cause"]["rule"] == "limit-below-primary"
    if not ending:
        assert "insufficient parameter settings" in checks["fault_effects"]["cause"]["sentence"]
    assert checks["outage"]["verdict"] == "pass"

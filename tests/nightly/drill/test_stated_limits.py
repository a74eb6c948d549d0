"""Limits that a user states are judged on a real cluster, whatever the workload."""

import pytest
from program import outlast
from skips import needs

pytestmark = pytest.mark.lab

PAUSED_BANK = """
cluster: {profile: fast, nodes: 2}
workload: {bank: {clients: 2, rate: 20/s}}
timeline: [{at: 1s, fault: process_pause, on: primary, heal: 5s}]
duration: 9s
checks: {outage_s: 0.5, availability: 0.99, two_writers_s: 0}
"""

LAGGING_READS = """
cluster: {profile: fast, nodes: 2, sync: off}
workload: {set: {clients: 2, rate: 20/s, readers: 2}}
timeline: [{at: 2s, fault: walreceiver_block, on: pg-node-2, heal: 6s}]
duration: 12s
checks: {acked_lost: 0, stale_read_s: 1}
"""

HUNG_CLIENT = """
cluster: {profile: fast, sync: on, haproxy: {shutdown_sessions: SHUTDOWN, timeout_client: 30m, timeout_server: 30m}}
route: haproxy
workload: {drivers: {only: libpq-documented}}
timeline: [{at: 2s, fault: net_partition, on: primary, heal: end, params: {kind: isolate, clients: cut}}]
duration: 42s
checks: {acked_lost: 0, outage_s: 32}
"""


def checks_of(text, folder):
    (folder / "drill.yaml").write_text(text)
    report = outlast("drill", str(folder / "drill.yaml"), "--json", timeout_s=200).json
    return report, {check["name"]: check for check in report["checks"]}


@pytest.mark.alone
def test_transfers_that_hang_fail_their_limits(tmp_path):
    report, checks = checks_of(PAUSED_BANK, tmp_path)
    verdicts = {name: checks[name]["verdict"] for name in ("outage", "availability", "split_brain", "bank")}
    assert verdicts == {"outage": "fail", "availability": "fail", "split_brain": "pass", "bank": "pass"}
    assert report["outage_s"] > 4
    assert report["availability"] == checks["availability"]["value"]
    assert 0 < report["acked_writes"] < report["acked"]


@pytest.mark.slow
def test_the_standby_that_serves_old_data_is_named_with_its_age(tmp_path):
    _, checks = checks_of(LAGGING_READS, tmp_path)
    assert [checks[name]["verdict"] for name in ("stale_reads", "set_full", "lost_writes")] == [
        "fail",
        "pass",
        "pass",
    ]
    assert checks["stale_reads"]["value"] > 5
    assert checks["stale_reads"]["evidence"][0]["details"]["node"] == "pg-node-2"


@pytest.mark.slow
@needs("haproxy", "cc")
@pytest.mark.parametrize(("shutdown", "verdict"), [("off", "fail"), ("on", "pass")])
def test_a_client_without_timeouts_hangs_unless_haproxy_ends_its_session(shutdown, verdict, tmp_path):
    report, checks = checks_of(HUNG_CLIENT.replace("SHUTDOWN", shutdown), tmp_path)
    assert (report["verdict"], checks["outage"]["verdict"]) == (verdict, verdict)

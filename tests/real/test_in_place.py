"""An assessment in place measures what an independent client sees, and leaves the cluster as it was."""

import json
import signal
import time
from contextlib import ExitStack
from datetime import datetime
from itertools import pairwise

import pytest
from judge.site import HOSTS
from judge.sql import query
from judge.staging import NAME, Staging
from judge.traces import leaked_secrets
from judge.waiting import until_ready
from judge.workload import running_workload

ASSESS = ("assess", NAME, "--in-place", "--yes", "--rto", "45s")
TOLERANCE_S = 5
WHOLE_LIST_S = 2400
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
NEED_RUN_DIRECTORY = """
mkdir -p /run/by-hand /etc/systemd/system/pgbouncer.service.d
printf '[Service]\\nWorkingDirectory=/run/by-hand\\n' > /etc/systemd/system/pgbouncer.service.d/by-hand.conf
systemctl daemon-reload
"""
FORGET_RUN_DIRECTORY = """
rm -r /etc/systemd/system/pgbouncer.service.d
systemctl daemon-reload
systemctl restart pgbouncer
"""

pytestmark = [pytest.mark.xdist_group("in-place"), pytest.mark.timeout(3000)]


@pytest.fixture
def staging(production_of):
    return Staging(production_of("debian"))


def seen_by_client(staging, commits, failure):
    """Return the client's longest wait and its number of lost writes during a failure's run."""
    run = staging.run("report", failure["store"]).json
    start = datetime.fromisoformat(run["started"]).timestamp() - time.time() + time.monotonic()
    during = [commit for commit in commits if start <= commit.at <= start + run["duration_s"] + 1]
    (primary,) = staging.cluster.primaries()
    stored = set(query(staging.site, staging.cluster.dsn(primary), "select id from orders"))
    kept = sorted(commit.at for commit in during if commit.key in stored)
    return max(after - before for before, after in pairwise(kept)), len(during) - len(kept)


def test_a_complete_assessment_agrees_with_the_client_and_changes_nothing(staging, record):
    staging.attach("faults=all", "other-writers")
    before = staging.configuration()
    with running_workload(staging.cluster, pinned=False) as workload:
        assessment = staging.run(*ASSESS, timeout_s=WHOLE_LIST_S).json

    assert (assessment["ended"], assessment["stopped"]) == ("complete", "")
    # Debian's Patroni would take the leader key back.
    assert set(assessment["not_selected"]) == {
        "dcs-link-cut",
        "frozen-primary",
        "manager-hang",
        "primary-partition",
        "vrrp-backup-cut-off",
    }
    assert (staging.cluster.health_problem(), staging.cluster.write_problem()) == ("", "")
    assert staging.configuration() == before
    assert staging.leftover_roles() == ""
    assert leaked_secrets(staging.cluster, staging.outlast.directory / "state") == []
    tested = {failure["name"]: failure for failure in assessment["tested"]}
    assert {"manager-kill", "primary-power-off", "rolling-reboot", "haproxy-kill"} <= tested.keys()
    assert tested.keys().isdisjoint({"disk-full", "archive-hangs", "dcs-down"})
    assert assessment["verdict"] == "fail"  # replication is asynchronous
    assert not assessment["recommendation"]["verified"]
    assert_client_agrees(staging, workload, tested, record)


def test_on_pg_auto_failover_an_assessment_agrees_with_the_client_and_can_be_resumed(production_of, record):
    staging = Staging(production_of("pgaf"))
    staging.attach("faults=all", "other-writers")
    before = staging.configuration()
    names = "monitor-down,manager-kill,primary-power-off,primary-partition,rolling-reboot"
    with running_workload(staging.cluster, pinned=False) as workload:
        assessment = staging.run(*ASSESS, "--only", names, timeout_s=WHOLE_LIST_S).json

    tested = {failure["name"]: failure for failure in assessment["tested"]}
    assert_client_agrees(staging, workload, tested, record)
    assert tested.keys() == set(names.split(","))
    assert (assessment["selected_verdict"], assessment["stopped"]) == ("pass", "")
    assert (staging.cluster.health_problem(), staging.cluster.write_problem()) == ("", "")
    assert staging.configuration() == before
    # What pg_autoctl rewrites in a failover is not a change of the configuration.
    assert "run every test" in staging.run(*ASSESS, "--only", names, "--resume").json["error"]["message"]
    # pg_autoctl logs the monitor's password while the monitor is down.
    assert leaked_secrets(staging.cluster, staging.outlast.directory / "state") == []


def assert_client_agrees(staging, workload, tested, record):
    disagreements = {}
    for name, failure in tested.items():
        outage_s, lost = seen_by_client(staging, workload.commits, failure)
        record(
            "in place",
            failure=name,
            outage_s=failure["outage_s"],
            client_outage_s=round(outage_s, 1),
            lost=failure["acked_lost"],
            client_lost=lost,
        )
        if abs(outage_s - failure["outage_s"]) > TOLERANCE_S or (lost > 2 and not failure["acked_lost"]):
            disagreements[name] = (outage_s, lost, failure)
    assert disagreements == {}


def test_after_sigkill_in_a_fault_the_cluster_is_healed_and_detach_removes_the_rest(staging):
    staging.attach("faults=all")
    before = staging.configuration()
    with staging.started(*ASSESS, "--only", "primary-power-off") as assessing:
        staging.wait_for_fault()
        assessing.send(signal.SIGKILL)
    until_ready(lambda: ", ".join(staging.filtered_hosts()), "the hosts to undo the fault", 60)
    staging.cluster.wait_until_healthy()
    assert staging.leftover_roles() == "outlast_load"
    assert staging.run("detach", NAME).code == 0
    assert staging.leftover_roles() == ""
    assert staging.configuration() == before


def test_ctrl_c_heals_and_reports_and_the_assessment_can_be_resumed(staging):
    staging.attach("faults=all")
    command = (*ASSESS, "--only", "pgbouncer-stop,standby-power-off")
    with staging.started(*command) as assessing:
        staging.wait_for_fault()
        assert "another outlast command" in staging.run("detach", NAME).json["error"]["message"]
        assessing.send(signal.SIGINT)
        interrupted = assessing.reply(timeout_s=300)
    assert (interrupted.code, interrupted.json["ended"]) == (130, "interrupted")
    assert (staging.filtered_hosts(), staging.cluster.health_problem()) == ([], "")
    (first,) = interrupted.json["tested"]

    resumed = staging.run(*command, "--resume").json
    assert [failure["name"] for failure in resumed["tested"]] == ["pgbouncer-stop", "standby-power-off"]
    assert resumed["tested"][0]["store"] == first["store"]
    assert (resumed["ended"], resumed["verdict"], resumed["selected_verdict"]) == (
        "complete",
        "unknown",
        "pass",
    )


def test_other_writers_are_refused(staging):
    staging.attach("faults=all")
    with running_workload(staging.cluster, pinned=False):
        reply = staging.run(*ASSESS)
    assert reply.code == 64
    assert "--allow other-writers" in reply.json["error"]["hint"]


def test_after_a_change_each_failure_is_shown_before_and_after(staging):
    staging.attach("faults=all")
    command = (*ASSESS, "--only", "pgbouncer-kill")
    first = staging.run(*command).json
    assert first["verdict"] == "fail"  # Debian's unit does not restart it

    directory = "/etc/systemd/system/pgbouncer.service.d"
    drop_in = f"mkdir -p {directory}; cat > {directory}/restart.conf; systemctl daemon-reload"
    try:
        for host in HOSTS:
            staging.site.run(host, drop_in, "[Service]\nRestart=on-failure\n")
        assert "has changed" in staging.run(*command, "--resume").json["error"]["message"]
        second = staging.run(*command).json
    finally:
        for host in HOSTS:
            staging.site.run(host, f"rm -r {directory}; systemctl daemon-reload")
    assert second["compared_with"] == first["store"]
    assert first["tested"][0] in second["tested_before"]
    assert second["tested"][0]["fails_with"] == []


def test_the_reboots_end_at_a_host_whose_pooler_does_not_come_back(staging):
    staging.attach("faults=all")
    boot_ids = {host: staging.site.run(host, BOOT_ID) for host in HOSTS}
    with ExitStack() as changes:
        for host in HOSTS:
            changes.enter_context(staging.changed(host, NEED_RUN_DIRECTORY, FORGET_RUN_DIRECTORY))
        assessment = staging.run(*ASSESS, "--only", "rolling-reboot", timeout_s=900).json
        doctor = staging.run("doctor", "--lab", NAME)
        assert staging.cluster.write_problem() == ""
    (rebooted,) = (host for host in HOSTS if staging.site.run(host, BOOT_ID) != boot_ids[host])
    assert assessment["verdict"] == "fail"
    assert f"{rebooted} has not started pgbouncer.service" in assessment["findings"][0]["cause"]
    assert doctor.code == 1
    assert f"pgbouncer is not running on {rebooted}" in str(doctor.json)


def test_a_standby_that_would_block_commits_is_not_promoted_and_the_others_are(staging):
    staging.attach("faults=all")
    alter = "runuser -u postgres -- psql -c \"alter system {}\" -c 'select pg_reload_conf()'"
    block, reset = "set synchronous_standby_names = 'elsewhere'", "reset synchronous_standby_names"
    with staging.changed("db3", alter.format(block), alter.format(reset)):
        refused = staging.run("switchover", "--to", "db3", "--lab", NAME).json
        assert list(staging.cluster.primaries()) == ["db1"]
        moves = [{"at": at, "action": "switchover"} for at in (2, 9)]
        drill = {"name": "moves", "workload": {"append": {"rate": 5}}, "duration": 25, "sequential": True}
        (file := staging.outlast.directory / "moves.json").write_text(json.dumps(drill | {"timeline": moves}))
        run = staging.run("drill", str(file), "--lab", NAME).json
    assert "db3 cannot take over: ALTER SYSTEM" in refused["error"]["message"]
    assert [(fault["targets"], fault["effective"]) for fault in run["faults"]] == [
        (["db1"], True),
        (["db2"], True),
    ]
    assert list(staging.cluster.primaries()) == ["db1"]

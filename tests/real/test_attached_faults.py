"""A fault that Outlast simulates over SSH has the effect of the real one."""

import re
from dataclasses import replace

import pytest
from judge.cluster import FIRST, STANDBYS
from judge.command import lab_outcome
from judge.failures import ANNOUNCE_AGAIN, FAILURES
from judge.staging import NAME, Staging
from judge.trial import run_trial

ASSESS = ("assess", NAME, "--in-place", "--yes", "--rto", "45s")
TOLERANCE_S = 5
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"


def commands_after(sentence, assessment):
    """Return the commands of one step of the printed repair."""
    return re.search(rf"{re.escape(sentence)}\n((?:  .*\n)+)", assessment["stopped"])[1]


@pytest.mark.xdist_group("attached-faults")
@pytest.mark.parametrize("name", ["power-off", "partition"])
def test_a_simulated_fault_agrees_with_the_real_one(name, production_of, record):
    staging, failure = Staging(production_of("plain")), FAILURES["plain"][name]
    failure = replace(failure, steps=tuple(step for step in failure.steps if not step.is_action))
    for host in STANDBYS:
        staging.site.run(host, ANNOUNCE_AGAIN)
    staging.attach("faults=all")
    simulated = lab_outcome(staging.drill(failure))
    staging.cluster.restore()
    real = run_trial(staging.cluster, failure)
    record("over SSH", failure=name, real_outage_s=real.outage_s, simulated_outage_s=simulated.outage_s)
    both = f"\nreal: {real}\nsimulated: {simulated}"
    assert simulated.verdict == real.verdict, both
    assert simulated.outage_s == pytest.approx(real.outage_s, abs=TOLERANCE_S), both


@pytest.mark.xdist_group("hardened")
def test_a_host_that_its_watchdog_resets_is_a_result(production_of):
    staging, failure = Staging(production_of("hardened")), FAILURES["plain"]["kill-manager"]
    hang = replace(failure.steps[0], kind="process_pause", heal_s=60)
    staging.attach("faults=all")
    boot = staging.site.run(FIRST, BOOT_ID)
    run = staging.drill(replace(failure, name="hang-manager", steps=(hang,))).json
    assert staging.site.run(FIRST, BOOT_ID) != boot
    assert (run["acked_lost"], run["two_writers_s"]) == (0, 0)
    assert run["verdict"] == ("pass" if run["outage_s"] <= 60 else "fail"), run["checks"]
    assert "db1 rebooted" in str(run["faults"])


@pytest.mark.xdist_group("repmgr")
def test_after_a_power_failure_a_standby_is_restored_and_a_replaced_primary_stays_down(production_of):
    staging = Staging(production_of("repmgr"))
    staging.attach("faults=all")
    only = ("--only", "standby-power-off,primary-power-off")
    assessment = staging.run(*ASSESS, *only).json
    assert len(assessment["tested"]) == 2
    (primary,) = staging.cluster.primaries()
    assert primary != FIRST
    assert f"If {FIRST} was a primary, do not just start it" in assessment["stopped"]
    assert [staging.site.error_of(host, "pgrep repmgrd") for host in STANDBYS] == ["", ""]
    assert "does not start at boot" in assessment["assumed"][0]
    assert assessment["selected_verdict"] == "pass"


@pytest.mark.xdist_group("repmgr")
def test_the_printed_repair_lets_an_assessment_be_resumed(production_of):
    staging = Staging(production_of("repmgr"))
    staging.attach("faults=all")
    command = (*ASSESS, "--only", "primary-power-off,postgres-kill")
    stopped = staging.run(*command).json
    assert (stopped["ended"], len(stopped["tested"])) == ("stopped", 1)

    staging.site.run(FIRST, commands_after("erases the node's data.", stopped))
    staging.cluster.wait_until_healthy()
    resumed = staging.run(*command, "--resume").json
    assert (resumed["ended"], len(resumed["tested"])) == ("complete", 2)


@pytest.mark.xdist_group("repmgr")
def test_a_promoted_node_that_is_read_only_gets_no_shorter_timeouts(production_of):
    staging = Staging(production_of("repmgr"))
    staging.attach("faults=all")
    alter = "runuser -u postgres -- psql -c 'alter system {}' -c 'select pg_reload_conf()'"
    setting = "default_transaction_read_only"
    with staging.changed(STANDBYS[0], alter.format(f"set {setting} = on"), alter.format(f"reset {setting}")):
        assessment = staging.run(*ASSESS, "--only", "postgres-kill").json
    assert assessment["verdict"] == "fail"
    # The cluster is asynchronous, so the crash may also lose a write. That has a remedy of its own.
    remedies = {finding["kind"]: finding["remedy"] for finding in assessment["findings"]}
    for_loss = remedies.pop("lost_writes", {})
    assert remedies == {"slow_recovery": None}
    assert (assessment["recommendation"] or {}).get("settings") == for_loss.get("settings")


@pytest.mark.xdist_group("repmgr")
def test_a_follow_command_that_fails_is_the_cause(production_of):
    staging = Staging(production_of("repmgr"))
    staging.attach("faults=all")
    edit = "sed -i '/^follow_command/s,{},{},' /etc/repmgr.conf; systemctl restart repmgrd"
    right, wrong = "/etc/repmgr.conf", "/etc/old/repmgr.conf"
    with staging.changed(STANDBYS[-1], edit.format(right, wrong), edit.format(wrong, right)):
        assessment = staging.run(*ASSESS, "--only", "postgres-kill").json
    (finding,) = assessment["findings"]
    assert f'follow_command failed: provided configuration file "{wrong}" not found' in finding["cause"]
    assert "If you change follow_command" in finding["no_remedy"]
    staging.site.run(
        STANDBYS[-1], commands_after("does not stream. Make it follow db2, as root:", assessment)
    )
    assert staging.cluster.sql("db2", "select application_name from pg_stat_replication") == STANDBYS[-1]


@pytest.mark.xdist_group("repmgr")
def test_a_cluster_in_which_no_standby_was_promoted_gets_its_primary_back(production_of):
    staging = Staging(production_of("repmgr"))
    staging.attach("faults=all")
    edit = "sed -i '/^promote_command/s,{},{},' /etc/repmgr.conf; systemctl restart repmgrd"
    right, wrong = "standby promote", "standby promote --dry-run"
    with staging.changed(STANDBYS[0], edit.format(right, wrong), edit.format(wrong, right)):
        assessment = staging.run(*ASSESS, "--only", "primary-power-off").json
    assert "reported success without promoting it" in assessment["findings"][0]["cause"]
    staging.site.run(FIRST, commands_after(f"start the primary on {FIRST} again, as root:", assessment))
    assert list(staging.cluster.primaries()) == [FIRST]

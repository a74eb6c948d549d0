"""The failures of services follow from the clients' path, and a service that stays down gets a drop-in."""

import shutil
import subprocess
from dataclasses import astuple
from pathlib import Path

import pytest
from sound_clusters import write_cluster

from outlast._internal.assess.experiment import experiment_of
from outlast._internal.deployment.services import running
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.places.as_written.reading.reader import describe, stack_of
from outlast._internal.places.as_written.remedies.fixes import changes_of, with_fix
from outlast._internal.places.as_written.section import facts_of
from outlast._internal.review.files import review_files
from outlast.sdk import ClusterSpec, FindingKind, ObservedSymptom

HOSTS = ("db1", "db2", "db3")
POOLER = "[databases]\n* = host=127.0.0.1 port=5432\n[pgbouncer]\nlisten_addr = *\nlisten_port = 6432\n"
RESTART = {"unit.pgbouncer.Restart": "on-failure"}


@pytest.fixture(autouse=True)
def _in_own_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def read(entry=None):
    document = describe(["prod"])
    if entry:
        document["stack"]["entry"] = entry
    return ClusterSpec(**document)


def by_host():
    write_cluster(Path("prod"), "by host")


def loose_with_poolers():
    write_cluster(Path("prod"), "patroni")
    edit("haproxy.cfg", ":5432", ":6432")
    write("pgbouncer.ini", POOLER)


def write(name, text):
    path = Path("prod", name)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def edit(pattern, old, new):
    files = list(Path("prod").glob(pattern))
    assert files
    for file in files:
        assert old in file.read_text()
        file.write_text(file.read_text().replace(old, new))


def failures(spec):
    return {failure.drill.name: failure for failure in system(spec.system).failures(spec)}


def stopped(spec):
    """Return the target of each service that the list stops. It must kill the same one."""
    listed = failures(spec)
    programs = [name.removesuffix("-stop") for name in listed if name.endswith("-stop")]
    targets = {program: listed[f"{program}-stop"].drill.timeline[0].on for program in programs}
    assert targets == {program: listed[f"{program}-kill"].drill.timeline[0].on for program in programs}
    return targets


def help_for(spec, name, kind=FindingKind.SLOW_RECOVERY):
    """Return the settings of each remedy for a failure's finding, and the advice."""
    symptom = ObservedSymptom(kind=kind, drill=failures(spec)[name].drill, outage_s=62, rto_s=60)
    remedies = system(spec.system).remedies(spec, symptom)
    return [dict(remedy.settings) for remedy in remedies], system(spec.system).advice(spec, symptom)


def apply_fix(spec, settings):
    """Apply a fix's patch, check that it gives the files that a lab would test, and return its changes."""
    changes, tested = changes_of(spec, settings), with_fix(spec, settings)
    patch = "".join(change.diff for change in changes)
    subprocess.run(["git", "apply", "--unidiff-zero"], input=patch, text=True, check=True)
    assert facts_of(read())["digest"] == facts_of(tested)["digest"] != facts_of(spec)["digest"]
    assert restarts(tested) == restarts(read())
    return changes


def restarts(spec):
    return [pooler.unit.get("Restart") for pooler in running(stack_of(spec), "pgbouncer")]


def test_each_service_is_hit_where_it_carries_the_writes():
    by_host()
    assert stopped(read()) == {
        "haproxy": "entry-host",
        "pgbouncer": "primary",
        "keepalived": "entry-host",
        "etcd": "primary",
    }


def test_a_service_that_the_clients_bypass_is_left_alone():
    by_host()
    assert stopped(read("host=db1,db2,db3 port=5432")) == {"etcd": "primary"}
    edit("db?/etc/haproxy/haproxy.cfg", ":6432", ":5432")
    assert "pgbouncer" not in stopped(read())


def test_a_kill_is_held_and_a_stop_is_brief_but_outlasts_retry_timeout():
    by_host()
    spec = read()
    killed, stop = (experiment_of(failures(spec)[name], spec, 60) for name in ("etcd-kill", "etcd-stop"))
    assert (killed.drill.unaided, killed.outage_limit_s) == (True, 60)
    assert not stop.drill.unaided
    assert stop.drill.timeline[0].heal > 10 + 10
    assert "leader_changes" not in stop.drill.checks


def test_a_rolling_reboot_takes_the_primary_last_and_allows_one_boot_beyond_the_rto():
    by_host()
    spec = read()
    reboot = experiment_of(failures(spec)["rolling-reboot"], spec, 60)
    assert [entry.on for entry in reboot.drill.timeline] == ["db2", "db3", "db1"]
    assert reboot.drill.sequential
    assert reboot.outage_limit_s == 70


def test_the_kill_of_repmgrd_is_untested_and_each_units_restart_is_named():
    write_cluster(Path("prod"), "repmgr by host")
    unit = "[Service]\nUser=postgres\nExecStart=/usr/bin/repmgrd -f /etc/repmgr.conf --daemonize=false\n"
    write("db1/etc/systemd/system/repmgrd.service", unit)
    write("db2/etc/systemd/system/repmgrd.service", f"{unit}Restart=on-failure\n")
    spec = read()
    reasons = dict(map(astuple, system(spec.system).untested_failures(spec)))
    assert reasons["repmgrd is killed"].split("; ")[1:] == [
        "your unit has Restart=no on db1",
        "your unit has Restart=on-failure on db2",
        "the default unit has Restart=no on db3",
    ]


def test_a_service_that_is_not_enabled_is_named_after_a_rolling_reboot():
    by_host()
    write("db2/etc/outlast/started-by-hand", "keepalived\n")
    remedies, advice = help_for(read(), "rolling-reboot", FindingKind.NO_REJOIN)
    assert not remedies
    assert "systemctl enable keepalived on db2" in advice


def test_a_patroni_that_stops_with_etcd_needs_another_unit_and_no_rebuild():
    by_host()
    write("db1/etc/systemd/system/patroni.service.d/etcd.conf", "[Unit]\nRequires=etcd.service\n")
    remedies, advice = help_for(read(), "etcd-stop", FindingKind.NO_REJOIN)
    assert not remedies
    assert "Replace Requires= in patroni.service" in advice


def test_the_host_of_a_lone_proxy_is_a_risk_that_does_not_wait_for_the_rto():
    write_cluster(Path("prod"), "patroni")
    spec = read()
    lost = failures(spec)["haproxy1-power-off"]
    assert lost.unavoidable == "no other host runs HAProxy"
    assert experiment_of(lost, spec, 600).faulty_s < 10
    assert not help_for(spec, "haproxy1-power-off")[0]


@pytest.mark.parametrize(("host", "name"), [("db1", "primary-power-off"), ("db3", "db3-power-off")])
def test_a_lone_proxy_on_a_database_host_is_held_to_the_rto(host, name):
    by_host()
    edit("db?/etc/systemd/system-preset/*", "enable keepalived.service\n", "")
    for other in set(HOSTS) - {host}:
        edit(f"{other}/etc/systemd/system-preset/*", "enable haproxy.service\n", "")
    edit(f"{host}/etc/haproxy/haproxy.cfg", "192.0.2.100:5000", "*:5000")
    for other in HOSTS:
        shutil.rmtree(f"prod/{other}/etc/keepalived")
    spec = read()
    lost = experiment_of(failures(spec)[name], spec, 90)
    assert (lost.failure.unavoidable, lost.drill.unaided, lost.outage_limit_s) == ("", True, 90)
    remedies, advice = help_for(spec, name)
    assert not remedies
    assert f"Run HAProxy on a second host besides {host}" in advice


def test_loose_files_get_one_drop_in_for_a_pooler_without_a_unit():
    loose_with_poolers()
    spec = read()
    assert help_for(spec, "pgbouncer-kill")[0] == [RESTART]
    changes = apply_fix(spec, {**RESTART, "haproxy.rise": 1})
    assert [change.file for change in changes] == [
        "prod/haproxy.cfg",
        "prod/pgbouncer.service.d/restart.conf",
    ]
    assert restarts(read()) == ["on-failure"] * 3
    assert RESTART not in help_for(read(), "pgbouncer-kill")[0]


def test_the_example_restarts_its_poolers():
    by_host()
    assert restarts(read()) == ["on-failure"] * 3


def test_each_host_that_needs_it_gets_a_drop_in_that_overrides_its_own():
    by_host()
    directory = "etc/systemd/system/pgbouncer.service.d"
    for host in HOSTS:
        shutil.rmtree(f"prod/{host}/{directory}")
    write(f"db1/{directory}/site.conf", "[Service]\nRestart=no\n")
    write(f"db2/{directory}/site.conf", "[Service]\nRestart=always\n")
    changes = apply_fix(read(), RESTART)
    assert [change.file for change in changes] == [
        f"prod/{host}/{directory}/zz-restart.conf" for host in ("db1", "db3")
    ]
    assert restarts(read()) == ["on-failure", "always", "on-failure"]
    (step,) = (step for change in changes for step in change.steps if "daemon-reload" in step)
    assert "On db1, db3, run as root:" in step
    assert f"/{directory}/zz-restart.conf <<'END'\n[Service]\nRestart=on-failure\nEND" in step


def test_a_slow_restart_is_shortened():
    by_host()
    write("db1/etc/systemd/system/haproxy.service.d/a.conf", "[Service]\nRestartSec=2min\n")
    assert help_for(read(), "haproxy-kill")[0] == [{"unit.haproxy.RestartSec": 1}]


def test_a_witness_is_not_taken_for_a_standby():
    write_cluster(Path("prod"), "repmgr")
    edit("repmgr2.conf", "node_name='db2'", "node_name='witness'")
    spec = read()
    (standby,) = (node for node in spec.nodes if node.address == "10.0.0.3")
    assert failures(spec)["standby-power-off"].drill.timeline[0].on == standby.name


def test_patronis_own_raft_loses_its_quorum():
    write_cluster(Path("prod"), "patroni")
    for number in "123":
        partners = ", ".join(f"'10.0.0.{other}:2222'" for other in "123" if other != number)
        raft = f"raft:\n  self_addr: 10.0.0.{number}:2222\n  partner_addrs: [{partners}]"
        edit(f"db{number}.yml", "etcd3:\n  hosts: 10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379", raft)
    for file in Path("prod").glob("*etcd*"):
        file.unlink()
    spec = read()
    (cut,) = experiment_of(failures(spec)["dcs-down"], spec, None).drill.timeline
    assert (cut.fault, cut.on, cut.params) == ("net_partition", "all", {"kind": "dcs-only"})
    assert 2222 in facts_of(spec)["dcs_ports"]


def host_losses(spec):
    listed = failures(spec)
    return {name: listed[name].drill.timeline[0].on for name in listed if name.endswith("-power-off")}


USUAL_LOSSES = {"primary-power-off": "primary", "standby-power-off": "db2"}


def test_the_holder_of_the_virtual_address_is_not_lost_twice_if_it_is_the_primary():
    by_host()
    assert host_losses(read()) == USUAL_LOSSES


@pytest.mark.parametrize("priority", ["priority 130", "priority 120", "priority 100\n    nopreempt"])
def test_a_standby_that_may_hold_the_virtual_address_is_lost_until_the_clients_commit(priority):
    by_host()
    edit("db3/etc/keepalived/keepalived.conf", "priority 100", priority)
    spec = read()
    assert host_losses(spec) == USUAL_LOSSES | {"entry-host-power-off": "entry-host"}
    lost = experiment_of(failures(spec)["entry-host-power-off"], spec, 90)
    assert (lost.drill.unaided, lost.outage_limit_s) == (True, 90)


def test_a_standby_whose_proxy_the_clients_name_is_lost():
    by_host()
    edit("db?/etc/haproxy/haproxy.cfg", "192.0.2.100:5000", "*:5000")
    assert host_losses(read("host=db3 port=5000")) == USUAL_LOSSES | {"db3-power-off": "db3"}


def test_a_standby_whose_proxy_every_pooler_uses_is_lost():
    by_host()
    edit("db?/etc/haproxy/haproxy.cfg", "192.0.2.100:5000", "*:5000")
    edit("db?/etc/haproxy/haproxy.cfg", ":6432", ":5432")
    edit("db?/etc/pgbouncer/pgbouncer.ini", "host=127.0.0.1 port=5432", "host=192.0.2.13 port=5000")
    assert host_losses(read("host=db1 port=6432")) == USUAL_LOSSES | {"db3-power-off": "db3"}


def test_a_fault_lasts_until_a_delayed_outage_would_have_begun():
    by_host()
    edit("db?/etc/keepalived/keepalived.conf", "advert_int 1", "advert_int 5")
    listed = failures(read())
    assert listed["keepalived-kill"].drill.timeline[0].heal > 4 * 5
    assert listed["standby-power-off"].drill.timeline[0].heal > 10 + 10


def test_a_listed_service_may_have_its_suffix():
    by_host()
    write("db2/etc/outlast/started-by-hand", "pgbouncer.service\n")
    write("db3/etc/outlast/stopped", "pgbouncer.service\n")
    spec = read()
    assert [pooler.host.name for pooler in running(stack_of(spec), "pgbouncer")] == ["db1", "db2"]
    assert ".service.service" not in repr(spec)
    assert "systemctl enable pgbouncer on db2" in help_for(spec, "rolling-reboot", FindingKind.NO_REJOIN)[1]
    assert "started-by-hand" in {item.rule for item in review_files(["prod"])}


def test_a_service_that_is_not_enabled_is_named_after_a_power_failure():
    by_host()
    write("db2/etc/outlast/started-by-hand", "keepalived\n")
    spec = read()
    drill = failures(spec)["standby-power-off"].drill
    symptom = ObservedSymptom(kind=FindingKind.NO_REJOIN, drill=drill, causes=("not-started-at-boot",))
    assert not system(spec.system).remedies(spec, symptom)
    assert "systemctl enable keepalived on db2" in system(spec.system).advice(spec, symptom)


def test_a_patroni_that_exited_without_etcd_is_restarted_by_the_fix():
    by_host()
    for host in HOSTS:
        write(f"{host}/etc/systemd/system/patroni.service.d/never.conf", "[Service]\nRestart=no\n")
    spec = read()
    drill = failures(spec)["stale-node-boots-first"].drill
    symptom = ObservedSymptom(kind=FindingKind.NO_REJOIN, drill=drill, causes=("exited-without-dcs",))
    (remedy,) = system(spec.system).remedies(spec, symptom)
    assert remedy.settings["unit.patroni.Restart"] == "on-failure"


def test_a_pooled_route_that_the_workload_does_not_take_is_a_duty():
    by_host()
    edit("db?/etc/pgbouncer/pgbouncer.ini", "[databases]\n", "[databases]\nerp_ro = host=db2\n")
    spec = read()
    assert any("erp_ro" in duty.duty for duty in system(spec.system).feature_duties(spec))

"""A lab's sudo obeys everyone, so a run lists what it allowed, and cannot pass with what a host would refuse."""

import shutil

import pytest
from lab_ssh import EXAMPLE
from many_entries import edit
from program import outlast
from skips import needs

from outlast._internal.deployment.facts.model import ClusterFacts, ObservedHost, PermissionFact
from outlast._internal.deployment.hosts import HostFile, StackHost
from outlast._internal.places.as_written.guest.privileges import PrivilegedCall
from outlast._internal.places.as_written.running.granted_rights import granted_rights

RULE = "postgres ALL=NOPASSWD: /usr/bin/systemctl reload pgbouncer\n"
RELOAD = PrivilegedCall(
    user="postgres", run_as="root", program="systemctl", arguments="reload pgbouncer", sets_environment=False
)
NOTIFY = "    notify /etc/keepalived/notify.sh\n"
SWITCHOVER = """
workload: {append: {rate: 20/s}}
timeline: [{at: 1s, action: switchover, on: primary}]
duration: 15s
"""
DRILL = """
workload: {append: {rate: 20/s}}
timeline:
  - at: 1s
    action: command
    on: db1
    params:
      user: postgres
      run: |
        sudo systemctl reload haproxy  # an operator may
        /etc/patroni/role-change.sh
        ssh db2 /etc/patroni/role-change.sh
        ssh db3 'systemctl is-active haproxy && systemctl reload haproxy'
        ssh root@db2 systemctl reload haproxy
duration: 5s
checks: {acked_lost: 0}
"""


def test_without_sudoers_files_a_call_prevents_a_pass():
    (listed,) = granted_rights({"db1": [RELOAD, RELOAD]}, {"db1": {}})
    assert listed.yours == "a script ran sudo systemctl reload pgbouncer as postgres"
    assert listed.decisive and listed.lab.endswith("HOST/etc/sudoers.d")


def test_a_call_on_a_collected_host_is_judged_by_what_the_real_sudo_answered():
    allowed = PermissionFact("patroni", "postgres", "sudo", "systemctl reload pgbouncer", "a script")
    hosts = [
        ObservedHost("db1", permissions=[allowed]),
        ObservedHost("db2", users_without_sudo=["postgres"]),
        ObservedHost("db3"),
    ]
    calls, files = {host.name: [RELOAD] for host in hosts}, {host.name: {} for host in hosts}
    found = granted_rights(calls, files, ClusterFacts(observed_at="", hosts=hosts))
    refused, unknown = found
    assert (refused.file, refused.decisive) == ("db2", True) and "sudo runs nothing" in refused.lab
    assert (unknown.file, unknown.decisive) == ("db3", True) and "no rule for it" in unknown.lab


def test_a_host_that_lacks_the_rule_of_its_peers_prevents_a_pass():
    files = {"db1": {"/etc/sudoers.d/postgres": RULE}, "db2": {}}
    (refused,) = granted_rights({"db1": [RELOAD], "db2": [RELOAD]}, files)
    assert refused.file == "db2" and refused.decisive


def test_the_rules_bind_root_too():
    calls = {"db1": [RELOAD | {"user": "root", "run_as": "postgres"}]}
    assert not list(granted_rights(calls, {"db1": {}}))
    assert not list(granted_rights(calls, {"db1": {"/etc/sudoers.d/postgres": RULE}}))
    (refused,) = granted_rights(calls, {"db1": {"/etc/sudoers.d/tty": "Defaults requiretty\n"}})
    assert refused.decisive and "requiretty" in refused.lab


def test_arguments_that_could_be_passwords_are_not_shown():
    (listed,) = granted_rights({"db1": [RELOAD | {"program": "fence", "arguments": "hunter2"}]}, {"db1": {}})
    assert "hunter2" not in listed.yours + listed.lab


@pytest.mark.lab
@pytest.mark.timeout(300)
@needs("ip", "haproxy", "keepalived", "pgbouncer", "sshd")
def test_a_run_that_needs_a_refused_right_does_not_pass(tmp_path):
    cluster = shutil.copytree(EXAMPLE, tmp_path / "cluster")
    for host, rule in {"db1": RULE.replace("reload", "restart"), "db2": RULE, "db3": RULE}.items():
        (cluster / host / "etc/sudoers.d/postgres").write_text(rule)
    for host, user in {"db1": "root", "db2": "watcher"}.items():
        edit(cluster, f"{host}/etc/keepalived/keepalived.conf", "script_user root", f"script_user {user}")
        edit(
            cluster, f"{host}/etc/keepalived/keepalived.conf", "    track_script", f"{NOTIFY}    track_script"
        )
        (cluster / host / "etc/keepalived/notify.sh").write_text("#!/bin/sh\nsystemctl start pgbouncer\n")
        (cluster / host / "etc/keepalived/notify.sh").chmod(0o755)
    (tmp_path / "drill.yaml").write_text(DRILL)
    done = outlast("drill", str(tmp_path / "drill.yaml"), "--system", str(cluster), "--json", timeout_s=250)
    assert done.json["verdict"] == "unknown"
    assert {(entry["file"], entry["yours"]) for entry in done.json["differences"] if entry["decisive"]} == {
        ("db1", "a script ran sudo systemctl reload pgbouncer as postgres"),
        ("db2", "a script ran systemctl start pgbouncer as watcher"),
        (str(cluster / "db2/etc/keepalived/keepalived.conf"), "this script runs kill as watcher"),
        ("db3", "a script ran systemctl reload haproxy as postgres"),
    }


def host_with(path, text):
    return StackHost("db1", [], files={path: HostFile(text.encode(), f"db1{path}")})


def test_a_later_rule_for_one_of_the_users_groups_decides():
    files = {"db1": {"/etc/sudoers": f"{RULE}%sudo ALL=(ALL:ALL) ALL\n"}}
    assert not list(granted_rights({"db1": [RELOAD]}, files))
    member = host_with("/etc/group", "sudo:x:27:alice,postgres\n")
    (refused,) = granted_rights({"db1": [RELOAD]}, files, hosts=[member])
    assert "would ask for a password" in refused.lab


def test_an_alias_cannot_be_defined_twice():
    rules = "Cmnd_Alias OWN = /bin/true\nCmnd_Alias OWN = /usr/bin/systemctl\npostgres ALL=NOPASSWD: OWN\n"
    (refused,) = granted_rights({"db1": [RELOAD]}, {"db1": {"/etc/sudoers": rules}})
    assert "/etc/sudoers:2 is invalid" in refused.lab


def test_sudo_finds_a_program_only_on_its_secure_path():
    calls = {"db1": [RELOAD | {"program": "reload-pooler", "arguments": "", "found_in": "/usr/local/bin"}]}
    files = {"/etc/sudoers.d/postgres": "postgres ALL=NOPASSWD: /usr/local/bin/reload-pooler\n"}
    assert not list(granted_rights(calls, {"db1": files}))
    red_hat = host_with("/var/lib/pgsql/16/data/postgresql.conf", "")
    (refused,) = granted_rights(calls, {"db1": files}, hosts=[red_hat])
    assert refused.decisive and "secure_path lacks" in refused.lab
    main = "Defaults secure_path = /sbin:/bin:/usr/sbin:/usr/bin\n@includedir /etc/sudoers.d\n"
    assert list(granted_rights(calls, {"db1": files | {"/etc/sudoers": main}})) == [refused]


@pytest.mark.lab
@pytest.mark.timeout(300)
@needs("ip", "haproxy", "keepalived", "pgbouncer")
def test_a_run_does_not_pass_with_sudo_and_a_directory_that_only_the_lab_has(tmp_path):
    cluster = shutil.copytree(EXAMPLE, tmp_path / "cluster", ignore=shutil.ignore_patterns("sudoers.d"))
    for host in ("db1", "db2"):
        with (cluster / host / "etc/patroni/patroni.yml").open("a") as config:
            config.write("log:\n  dir: /var/log/patroni\n")
    (cluster / "db2/var/log/patroni").mkdir(parents=True)
    (tmp_path / "drill.yaml").write_text(SWITCHOVER)
    done = outlast("drill", str(tmp_path / "drill.yaml"), "--system", str(cluster), "--json", timeout_s=250)
    assert done.json["verdict"] == "unknown"
    found = {entry["yours"]: entry["file"] for entry in done.json["differences"] if entry["decisive"]}
    assert found.pop("your files lack /var/log/patroni") == str(cluster / "db1/etc/patroni/patroni.yml")
    assert list(found) == ["a script ran sudo systemctl reload pgbouncer as postgres"]

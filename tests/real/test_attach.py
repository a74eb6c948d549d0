"""``outlast attach ssh://`` needs only the hosts' names and the application's password."""

import pytest
from judge.failures import Failure, Step
from judge.site import HOSTS
from judge.staging import NAME, Staging

FOUND_OWN_CLUSTER = """
systemctl stop patroni
systemd-run --quiet --unit other-etcd etcd --data-dir /run/other-etcd --listen-peer-urls http://127.0.0.1:12380 \\
  --listen-client-urls http://127.0.0.1:12379 --advertise-client-urls http://127.0.0.1:12379
sed -i.first 's/hosts: .*/hosts: 127.0.0.1:12379/; s,15/main,15/other,' /etc/patroni/config.yml
systemctl start patroni
"""
RETURN_TO_CLUSTER = """
systemctl stop patroni other-etcd
mv /etc/patroni/config.yml.first /etc/patroni/config.yml
systemctl start patroni
"""


@pytest.mark.xdist_group("plain")
def test_a_switchover_runs_through_the_entry_point_and_no_password_is_stored(production_of):
    staging = Staging(production_of("plain"))
    found = staging.attach("faults=all")
    assert found["clients"] == "host=db-vip port=5000 user=app dbname=shop"
    assert [host["shared"] for host in found["hosts"]] == [{}, {}, {}]
    run = staging.run("drill", "switchover", "--lab", NAME).json
    assert (run["acked_lost"], run["acked_writes"] > 0) == (0, True)
    assert list(staging.cluster.primaries()) != ["db1"]
    directory = staging.outlast.directory
    stored = [directory / f"{NAME}.yaml", *(path for path in directory.glob("state/**/*") if path.is_file())]
    assert not [path for path in stored if b"Canary" in path.read_bytes()]


@pytest.mark.xdist_group("plain")
def test_services_that_also_serve_another_cluster_are_found_and_spared(production_of):
    staging = Staging(production_of("plain"))
    key, pooler = "/service/production/leader", "/etc/pgbouncer/pgbouncer.ini"
    add_database = f"sed -i '/^\\[databases\\]/a other = host=192.0.2.99' {pooler}"
    with (
        staging.changed("db1", f"etcdctl put {key} other", f"etcdctl del {key}"),
        staging.changed("db2", add_database, f"sed -i '/^other = /d' {pooler}"),
    ):
        shared = {host["name"]: host["shared"] for host in staging.attach("faults=all")["hosts"]}
    assert all(key in reasons["etcd"] for reasons in shared.values())
    assert "192.0.2.99:5432" in shared["db2"]["pgbouncer"]
    assert "pgbouncer" not in shared["db1"]

    etcd_pid = staging.site.run("db1", "pidof etcd")
    for step in (Step("process_kill", heal_s=5, process="etcd"), Step("host_power_off", heal_s=5)):
        assert "--allow shared=db1" in staging.drill(Failure("shared", (step,))).json["error"]["hint"]
    assert staging.site.run("db1", "pidof etcd") == etcd_pid


@pytest.mark.xdist_group("plain")
def test_a_member_of_the_dcs_is_spared_while_another_is_down(production_of):
    staging = Staging(production_of("plain"))
    staging.attach("faults=all")
    etcd_pid = staging.site.run("db2", "pidof etcd")
    with staging.changed("db3", "systemctl stop etcd", "systemctl start etcd"):
        reply = staging.drill(
            Failure("quorum", (Step("process_kill", host="db2", heal_s=5, process="etcd"),))
        )
    assert "the DCS would lose its quorum, with 2 of its 3 members down (db2, db3)" in str(reply.json)
    assert staging.site.run("db2", "pidof etcd") == etcd_pid


@pytest.mark.xdist_group("plain")
def test_a_host_of_another_cluster_with_the_same_scope_is_refused(production_of):
    staging = Staging(production_of("plain"))
    with staging.changed("db3", FOUND_OWN_CLUSTER, RETURN_TO_CLUSTER):
        staging.site.wait_for("db3", "curl -sf http://127.0.0.1:8008/primary", "a cluster of its own")
        access = ("--sudo", "--ssh-config", str(staging.site.directory / "ssh_config"))
        reply = staging.run("attach", f"ssh://{','.join(HOSTS)}", *access, "--name", "mixed")
    assert "have the same Patroni scope, but belong to different clusters" in reply.json["error"]["message"]


@pytest.mark.xdist_group("repmgr")
def test_a_repmgr_cluster_is_attached_with_its_units(production_of):
    staging = Staging(production_of("repmgr"))
    found = staging.attach("faults=all")
    assert (found["primary"], found["nodes"]) == ("db1", list(HOSTS))
    assert found["hosts"][0]["units"] == {"postgres": "postgresql@15-main", "repmgrd": "repmgrd"}
    assert staging.run("load", "append", "--lab", NAME, "--duration", "3s").json["acked_writes"]

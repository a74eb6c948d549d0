"""What worked before a fault must work afterwards. Each lab loses several features, because labs are expensive."""

import json

import pytest
from program import outlast
from skips import needs
from sound_files import write

pytestmark = [pytest.mark.lab, pytest.mark.timeout(400)]

PATRONI = """\
scope: shop
name: db@
restapi: {listen: "192.0.2.1@:8008", connect_address: "192.0.2.1@:8008"}
etcd3: {hosts: "192.0.2.21:2379"}
bootstrap:
  post_bootstrap: psql -c "SELECT pg_create_logical_replication_slot('orders', 'pgoutput')"
  dcs:
    ttl: 20
    loop_wait: 1
    retry_timeout: 4
    synchronous_mode: true
    ignore_slots: [{name: orders}]
    postgresql:
      parameters: {wal_level: logical, archive_mode: "on"}
postgresql:
  listen: 192.0.2.1@:5432
  connect_address: 192.0.2.1@:5432
  data_dir: /srv/pg/data
  authentication:
    superuser: {username: postgres, password: example}
    replication: {username: replicator, password: example}
  pg_hba:
    - local all all trust
    - host all all 192.0.2.0/24 scram-sha-256
    - host replication replicator 192.0.2.0/24 scram-sha-256
"""
HAPROXY = """\
defaults
  mode tcp
  timeout connect 3s
  timeout client 1h
  timeout server 1h
  default-server inter 500ms fall 2 rise 1 on-marked-down shutdown-sessions
listen writes
  bind :5000
  option httpchk GET /primary
  server db1 192.0.2.11:5432 check port 8008
  server db2 192.0.2.12:5432 check port 8008
listen reads
  bind :5001
  option httpchk GET /replica
  server db2 192.0.2.12:5432 check port 8008
"""
ONLY_DB1_IS_RIGHT = {
    "db1.yml": PATRONI.replace("@", "1") + "  parameters: {archive_command: test -f %p}\n",
    "db2.yml": PATRONI.replace("@", "2")
    + "  parameters: {archive_command: /bin/false, synchronous_commit: local}\n",
    "haproxy.cfg": HAPROXY,
}
SWITCHOVER = {
    "workload": {"append": {"clients": 1, "rate": 5}},
    "timeline": [{"at": 1, "action": "switchover"}],
    "duration": 30,
    "until": "recovered",
}


def still_works(report):
    return next(check for check in report["checks"] if check["name"] == "still_works")


def drill(directory, document, *arguments):
    (directory / "drill.json").write_text(json.dumps(document))
    return outlast("drill", str(directory / "drill.json"), *arguments, "--json", timeout_s=360).json


@needs("ip", "haproxy")
def test_features_that_only_the_first_primary_has_fail_a_switchover(tmp_path):
    report = drill(tmp_path, SWITCHOVER, "--system", write(tmp_path / "files", ONLY_DB1_IS_RIGHT))
    check = still_works(report)
    assert [other["name"] for other in report["checks"] if other["verdict"] == "fail"] == ["still_works"]
    lost = [
        piece["details"]["feature"] for piece in check["evidence"] if not piece["details"]["already_broken"]
    ]
    assert lost == ["synchronous", "archiving", "logical-slot", "read-port"], check["summary"]
    again = outlast("check", report["store"], "--json").json
    assert (again["verdict"], still_works(again)["summary"]) == ("fail", check["summary"])


@pytest.mark.slow
@needs("ip", "haproxy")
def test_features_are_checked_on_a_primary_that_is_replaced_again(tmp_path):
    there_and_back = [{"at": at, "action": "switchover"} for at in (1, 2)]
    document = SWITCHOVER | {"timeline": there_and_back, "sequential": True}
    check = still_works(drill(tmp_path, document, "--system", write(tmp_path / "files", ONLY_DB1_IS_RIGHT)))
    assert check["verdict"] == "fail"
    assert "the logical slot orders" in check["summary"]
    for feature in ("synchronous replication", "WAL archiving", ":5001"):
        assert f"{feature} did not work while db2 was the primary" in check["summary"]


@pytest.mark.slow
@needs("ip", "haproxy")
def test_an_archiver_that_fails_only_on_the_first_primary_is_not_blamed_on_the_lab(tmp_path):
    files = {
        f"db{number}.yml": PATRONI.replace("@", number) + f"  parameters: {{archive_command: {command}}}\n"
        for number, command in (("1", "test -f /mnt/mounted"), ("2", "test -f %p"))
    }
    files = {
        name: text.replace("post_bootstrap:", "#").replace("ignore_slots:", "#")
        for name, text in files.items()
    }
    report = drill(tmp_path, SWITCHOVER, "--system", write(tmp_path / "files", files))
    assert still_works(report)["summary"].startswith("WAL archiving did not work while db1 was the primary")
    assert report["verdict"] == "fail" and "keeps failing in the lab" not in json.dumps(report)


@pytest.mark.slow
@needs("ip", "haproxy")
@pytest.mark.parametrize(
    ("nodes", "path", "verdict"),
    [("12", "read-only", "pass"), ("12", "replica", "fail"), ("123", "replica", "fail")],
)
def test_a_read_port_must_survive_the_loss_of_a_standby(tmp_path, nodes, path, verdict):
    files = {f"db{number}.yml": PATRONI.replace("@", number) for number in nodes}
    files["haproxy.cfg"] = HAPROXY.replace("replica", path) + "  server db1 192.0.2.11:5432 check port 8008\n"
    lost = [{"at": 1, "fault": "host_power_off", "on": "db2", "heal": 5}]
    document = SWITCHOVER | {"timeline": lost, "unaided": True, "duration": 10}
    check = still_works(drill(tmp_path, document, "--system", write(tmp_path / "files", files)))
    assert check["verdict"] == verdict, check["summary"]
    assert ("for as long as host_power_off on db2 lasted" in check["summary"]) is (verdict == "fail")


@pytest.mark.slow
@needs("ip")
@pytest.mark.parametrize(("login", "verdict"), [("scram-sha-256", "pass"), ("reject", "fail")])
def test_a_slot_that_patroni_creates_again_is_lost(tmp_path, login, verdict):
    listed = "slots: {orders: {type: logical, database: postgres, plugin: pgoutput}}"
    text = PATRONI.replace("post_bootstrap:", "#").replace("ignore_slots: [{name: orders}]", listed)
    own_login = "    - host all postgres 192.0.2.1@/32 scram-sha-256\n"
    peers_login = f"    - host all postgres 192.0.2.0/24 {login}\n"
    text = text.replace("    - host all all", f"{own_login}{peers_login}    - host all all")
    files = {f"db{number}.yml": text.replace("@", number) for number in "12"}
    check = still_works(drill(tmp_path, SWITCHOVER, "--system", write(tmp_path / "files", files)))
    assert check["verdict"] == verdict and "the logical slot orders" in check["summary"], check["summary"]
    assert ("db2 has created it again" in check["summary"]) is (verdict == "fail")


@pytest.mark.slow
@needs("haproxy")
def test_a_sound_cluster_keeps_its_features(tmp_path):
    parameters = {"wal_level": "logical", "archive_mode": "on", "archive_command": "test -f %p"}
    cluster = {
        "preset": "patroni",
        "profile": "fast",
        "nodes": 2,
        "sync": "on",
        "postgresql": {"parameters": parameters},
    }
    check = still_works(drill(tmp_path, SWITCHOVER | {"cluster": cluster, "route": "haproxy"}))
    assert (
        check["summary"] == "still working: synchronous replication, WAL archiving, the read port of haproxy"
    )

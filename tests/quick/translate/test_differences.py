"""Whatever an import replaces is a difference, and only those that cannot affect a failover are harmless."""

from __future__ import annotations

import re

import pytest
from sound_files import PATRONI, PGPOOL, POOLED, REPMGR, edited, imported, write

from outlast._internal.assess.sources.subject import read_subject
from outlast._internal.base.config import load_cluster, load_drill
from outlast._internal.base.config.writing import written
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.lab_differences import described
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.experiments.single_drill import plan_requested
from outlast._internal.systems.repmgr import settings as repmgr
from outlast._internal.translate.cluster_file import checked
from outlast._internal.translate.importing import import_files
from outlast._internal.translate.this_machine import ThisMachine

KEEPALIVED = "# the balancers\nvrrp_instance db {\n  virtual_ipaddress { 192.0.2.50 }\n}\n"
CNPG = "apiVersion: postgresql.cnpg.io/v1\nkind: Cluster\nmetadata: {name: shop}\nspec: {instances: 3}\n"
DATA_DIR = "  data_dir: /data/billing\n"


def decisive(directory, files, **options):
    spec = imported(directory, files, **options).spec
    return [line.replace(f"{directory}/", "") for line in described(spec.differences)]


def saved(directory, files):
    file = directory / "cluster.yaml"
    file.write_text(written(imported(directory, files).spec))
    return str(file)


@pytest.mark.parametrize(("files", "route"), [(PATRONI, "haproxy"), (POOLED, "pgbouncer"), (REPMGR, None)])
def test_a_sound_configuration_has_only_harmless_differences(tmp_path, files, route):
    spec = load_cluster(saved(tmp_path, files))
    assert {one.decisive for one in spec.differences} == {False}
    assert spec.client_route == route
    assert imported(tmp_path, {}).spec == spec  # the cluster file in the directory changes nothing


NAMED = edited(edited(PATRONI, "192.0.2.11:", "pg1.example.org:"), "192.0.2.12:", "pg2.example.org:")
CONTAINERS = edited(edited(NAMED, ".example.org", ""), "192.0.2.21", "store")
CONTAINERS["compose.yml"] = """\
services:
  store: {image: bitnami/etcd}
  pg1: {image: example/patroni, volumes: ["./pg1.yml:/patroni.yml", "one:/data"]}
  pg2: {image: example/patroni, volumes: ["./pg2.yml:/patroni.yml", "two:/data"]}
  front: {image: haproxy, volumes: ["./haproxy.cfg:/haproxy.cfg:ro"]}
"""
MISTAKES = {
    "compose.yml:4: the data volume one is used twice": edited(CONTAINERS, "two:", "one:"),
    "compose.yml:4: the volume at /data is temporary or read-only": edited(
        CONTAINERS, "two:/data", "two:/data:ro"
    ),
    "no DCS container has the address stor:2379": edited(CONTAINERS, "store:2379", "stor:2379"),
    "HAProxy connects to pg2.example.net": edited(NAMED, "pg2.example.org", "pg2.example.net", "haproxy"),
    "binds the port for writes too": edited(PATRONI, "frontend ", "listen stats\n  bind :5000\nfrontend "),
    "a reboot may empty this data directory": edited(PATRONI, "/data/billing", "/dev/shm/billing"),
    "work_mem": edited(PATRONI, "log_directory: /var/log/postgresql", "work_mem: 4G", "pg2"),
    "pg1.yml:10: the DCS runs on the same host as pg1": edited(PATRONI, ".21:2379", ".11:2379"),
    "pg1.yml:10: the DCS runs on the same host as pg2": edited(PATRONI, "192.0.2.21:", "pg2.example.org:"),
    "pg1.yml:10: the files list 2 DCS members": edited(PATRONI, ":2379", ":2379,192.0.2.22:2379"),
    "pg1.yml:10: DCS members share a host": edited(PATRONI, ":2379", ":2379,192.0.2.21:2479,192.0.2.21:2579"),
    "the lab uses etcd instead of consul": edited(PATRONI, "etcd3:\n  hosts", "consul:\n  host"),
    "pg2.yml:41: no pg_hba rule is known to admit replication as copier from pg1": edited(
        PATRONI, ".11/32", ".19/32"
    ),
    "pg2.yml:28: postgresql.listen is 127.0.0.1": edited(PATRONI, "0.0.0.0:5432", "127.0.0.1:5432", "pg2"),
    "pg2.yml:35: postgresql.authentication.replication differs": edited(PATRONI, "second-", "third-", "pg2"),
    "pg2.yml: this node lacks what bootstrap.dcs.failsafe_mode sets at pg1.yml:18": edited(
        PATRONI, "failsafe_mode: true", "", "pg2"
    ),
    "pg2.yml:3: two nodes are named pg1": edited(PATRONI, "name: pg2", "name: pg1"),
    "postgresql.callbacks": edited(PATRONI, DATA_DIR, "  callbacks: {on_start: /bin/move -p third-secret}\n"),
    "postgresql.future_setting": edited(PATRONI, DATA_DIR, "  future_setting: 1\n"),
    "haproxy.cfg:14: HAProxy does not list pg2": edited(PATRONI, "  server pg2", "# server pg2"),
    "haproxy.cfg:19: HAProxy does not check pg2": edited(PATRONI, ".12:5432 check", ".12:5432"),
    "haproxy.cfg:19: server pg2: weight 0": edited(PATRONI, ".12:5432 check", ".12:5432 weight 0 check"),
    "haproxy.cfg:12: HAProxy runs on the same host as pg1": edited(PATRONI, "*:5000", "192.0.2.11:5000"),
    "haproxy.cfg:6: .if": edited(PATRONI, "  retries 2\n", ".if defined(X)\n  retries 2\n.endif\n"),
    "pgbouncer.ini:2: PgBouncer connects to 127.0.0.1, port 5432": edited(POOLED, "port=5000", "port=5432"),
    "lb/keepalived.conf:2: keepalived moves a virtual IP": {**PATRONI, "lb/keepalived.conf": KEEPALIVED},
    "data_directory differs from that in": edited(REPMGR, "port = 5432", "data_directory = '/data/old'"),
    "promote_command": edited(REPMGR, "promote_command='", "promote_command='/bin/fence && "),
    "pg_hba.conf: no pg_hba rule is known to admit replication": edited(REPMGR, "host replication", "#"),
}


@pytest.mark.parametrize("expected", MISTAKES)
def test_a_repair_is_one_decisive_difference_with_its_place(tmp_path, expected):
    (found,) = decisive(tmp_path, MISTAKES[expected])
    assert expected in found
    assert "-secret" not in written(imported(tmp_path, {}).spec)


def test_a_role_without_a_password_needs_a_rule_that_trusts_it(tmp_path):
    files = edited(PATRONI, "password: second-secret", "")
    assert "admit replication as copier without a password" in decisive(tmp_path, files)[0]
    assert decisive(tmp_path, edited(files, "/32 scram-sha-256", "/32 trust")) == []
    assert decisive(tmp_path, edited(files, "password: first-secret", "")) == []  # all were stripped


def test_containers_on_separate_networks_are_decisive(tmp_path):
    assert decisive(tmp_path, CONTAINERS) == []
    apart = decisive(tmp_path, edited(CONTAINERS, "pg2: {", "pg2: {networks: [other], "))
    assert "compose.yml:4: pg2 shares no network" in apart[-1]


def test_pgpools_failover_command_is_decisive(tmp_path):
    assert any(line.startswith("pgpool.conf:16: failover_command") for line in decisive(tmp_path, PGPOOL))


def test_what_the_user_overrides_is_not_decisive(tmp_path):
    files = edited(PATRONI, "required", "automatic")
    assert decisive(tmp_path, files, settings=("watchdog=on", "sync=off", "patroni.ttl=40")) == []


def test_another_programs_file_is_a_difference_when_named_too(tmp_path):
    write(tmp_path, {**PATRONI, "keepalived.conf": KEEPALIVED})
    spec = import_files(sorted(map(str, tmp_path.iterdir())), ThisMachine()).spec
    assert [one.yours for one in spec.differences if one.decisive] == ["keepalived moves a virtual IP"]


def test_a_link_out_of_the_directory_is_not_followed(tmp_path):
    write(tmp_path, {"pgbouncer.ini": POOLED["pgbouncer.ini"], "given/README.md": "scope: other\n"})
    (tmp_path / "given/pool.ini").symlink_to(tmp_path / "pgbouncer.ini")
    (found,) = decisive(tmp_path / "given", PATRONI)
    assert found.startswith("pool.ini: this file was not read: the link was not followed")


def test_custom_conf_is_read_below_patronis_own_parameters(tmp_path):
    files = edited(PATRONI, DATA_DIR, "  custom_conf: /etc/extra.conf\n")
    files["extra.conf"] = "synchronous_commit = off\nfull_page_writes = off\nmax_connections = 7\n"
    assert decisive(tmp_path, files) == []
    parameters = imported(tmp_path, {}).spec.postgresql.parameters
    expected = {"synchronous_commit": "remote_apply", "full_page_writes": "off", "max_connections": 150}
    assert {name: parameters[name] for name in expected} == expected


def test_nodes_that_share_an_address_stay_separate(tmp_path):
    files = edited(edited(PATRONI, "192.0.2.12:5432", "192.0.2.11:5433"), "clonefrom", "nofailover", "pg2")
    spec = imported(tmp_path, files).spec
    assert {node.name: list(node.tags) for node in spec.nodes} == {
        "pg1": ["clonefrom"],
        "pg2": ["nofailover"],
    }
    assert "pg1 and pg2 share the host 192.0.2.11" in [one.yours for one in spec.differences if one.decisive]


def test_the_last_of_duplicate_keys_wins(tmp_path):
    found = imported(tmp_path, edited(PATRONI, "    ttl: 24\n", "    ttl: 24\n    ttl: 40\n"))
    assert found.spec.patroni["ttl"] == 40
    assert [(one.at.line, one.at.key) for one in found.warnings] == [(13, "ttl")]


def test_a_time_zone_that_this_machine_lacks_is_skipped(tmp_path):
    files = edited(PATRONI, "log_directory: /var/log/postgresql", "timezone: Mars/Olympus")
    assert "timezone" not in checked(imported(tmp_path, files), ["pg1.yml"]).spec.postgresql.parameters


def test_repmgr_gets_no_connect_timeout(tmp_path):
    spec = load_cluster(saved(tmp_path, edited(REPMGR, " connect_timeout=3", "")))
    assert repmgr.connection_options(spec) == {"keepalives": "1"}


def test_compose_reads_etcd_and_a_proxy_that_starts_beside_keepalived(tmp_path):
    project = """\
services:
  store: {image: bitnami/etcd, command: etcd --election-timeout 4000, environment: {ETCD_HEARTBEAT_INTERVAL: "400"}}
  pg1: &pg {image: zalando/spilo-16, environment: {SCOPE: billing, ETCD3_HOSTS: "store:2379"}}
  pg2: *pg
  front:
    image: haproxy
    command: sh -c "keepalived; haproxy -f /haproxy.cfg"
    volumes: [./haproxy.cfg:/haproxy.cfg]
"""
    spec = imported(tmp_path, {"compose.yml": project, "haproxy.cfg": PATRONI["haproxy.cfg"]}).spec
    assert (spec.etcd, spec.client_route) == (
        {"election-timeout": "4000", "heartbeat-interval": "400"},
        "haproxy",
    )
    assert {(one.line, one.lab) for one in spec.differences if one.decisive} == {
        (7, "the lab does not run it"),
        (7, "the lab does not run keepalived, and has no virtual IP"),
    }


def test_a_setting_that_the_drill_replaces_is_decisive_unless_the_user_sets_it(tmp_path):
    file = saved(tmp_path, PATRONI)
    needs = load_drill("switchover", ["cluster={sync: strict, clocks: on}"]).cluster
    assert described(load_cluster(file, needs=needs).differences) == [
        'the drill: sync is "on": the lab uses "strict" [lab-sync-is-on]'
    ]
    assert described(load_cluster(file, ["sync=strict"], needs=needs).differences) == []


async def test_cloudnative_pg_gets_no_verdict_from_a_patroni_lab(tmp_path):
    file = saved(tmp_path, {"shop.yaml": CNPG})
    for source in (file, str(tmp_path / "shop.yaml")):
        with pytest.raises(ConfigError, match="CloudNativePG manages") as refused:
            await read_subject([source])
        assert re.search("outlast attach k8s://", refused.value.hint)
    with pytest.raises(ConfigError, match="CloudNativePG manages"):
        plan_requested(
            load_drill("switchover"), RunRequest(1, system=file, overrides=["accept_differences=on"])
        )

"""Inventories of Autobase and Pigsty are read by Ansible's precedence, with their roles' defaults."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.quick.translate.test_importers import SAMPLES, imported, sample
from tests.quick.translate.test_patroni_files import read, warnings

from outlast._internal.base.errors import ConfigError
from outlast._internal.systems.patroni.settings import PatroniTiming, timing

INVENTORY = """
[etcd_cluster]
10.0.1.[11:13]
[replica]
db[02:03] patroni_tags="datacenter=b, clonefrom=true"
[master]
db01:2222
[postgres_cluster:children]
master
replica
[postgres_cluster:vars]
patroni_ttl=40
[pgbackrest]
vault
[pgbackrest:vars]
patroni_ttl=99
[all:vars]
patroni_ttl=50
synchronous_mode=false
"""


def pigsty(own: str = "", shared: str = "", more: str = "") -> str:
    return f"""
all:
  vars: {{ {shared} }}
  children:
    pg-a:
      hosts:
        10.0.0.2: {{pg_seq: 1, pg_role: replica}}
        10.0.0.3: {{pg_seq: 2, pg_role: primary}}
      vars: {{pg_cluster: pg-a, {own} }}
    {more}
"""


def test_an_autobase_inventory_alone_has_the_defaults_of_the_roles(tmp_path: Path) -> None:
    found = read(tmp_path, INVENTORY)
    spec = found.spec
    assert [node.name for node in spec.nodes] == ["db01", "db02", "db03"]
    assert (spec.primary().name, len(spec.dcs), timing(spec).ttl) == ("db01", 3, 40)
    assert spec.nodes[2].tags == {"datacenter": "b", "clonefrom": True}
    assert (spec.sync, spec.watchdog, spec.patroni["postgresql"]) == ("off", True, {"use_pg_rewind": True})
    assert spec.pgbouncer["server_login_retry"] == "15"
    assert not found.warnings


def test_variables_beside_the_inventory_follow_ansible_s_precedence(tmp_path: Path) -> None:
    for name, text in {
        "inventory": INVENTORY,
        "group_vars/all.yml": "safe: yes\nsynchronous_mode: '{{ safe }}'\nsynchronous_node_count: 1\n",
        "group_vars/postgres_cluster/main.yml": "synchronous_node_count: 2\npgbouncer_install: false\n",
        "group_vars/postgres_cluster/vault.yml": "$ANSIBLE_VAULT;1.1;AES256\n3132\n",
        "host_vars/db02.yml": "patroni_tags: nosync=true\npatroni_ttl: 45\n",
    }.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    found = imported(tmp_path / "inventory", tmp_path / "group_vars/all.yml")
    assert (found.spec.sync, found.spec.sync_standbys, found.spec.services) == ("on", 2, ())
    assert found.spec.nodes[1].tags == {"nosync": True}
    assert "patroni_ttl differs between hosts" in warnings(found)
    assert "is encrypted" in warnings(found)


def test_a_synchronous_mode_that_only_ansible_can_evaluate_is_a_warning(tmp_path: Path) -> None:
    found = read(tmp_path, "patroni_cluster_name: a\nsynchronous_mode: \"{{ stage == 'live' }}\"\n")
    assert "--set sync=" in warnings(found)


def test_a_synchronous_setting_of_another_role_is_a_warning(tmp_path: Path) -> None:
    found = read(tmp_path, INVENTORY + "patroni_bootstrap_dcs_synchronous_mode=true\n")
    assert "patroni_bootstrap_dcs_synchronous_mode was not imported" in warnings(found)


def test_groups_with_common_names_do_not_prove_autobase(tmp_path: Path) -> None:
    found = read(tmp_path, "[master]\na\n[replica]\nb\n")
    assert (found.spec.watchdog, found.spec.services) == (False, ())
    assert "--system" in warnings(found)


def test_an_existing_etcd_replaces_the_group(tmp_path: Path) -> None:
    variables = "dcs_type: etcd\ndcs_exists: true\npatroni_etcd_hosts: [{host: e1, port: 2379}]\n"
    assert len(read(tmp_path, INVENTORY, variables).spec.dcs) == 1


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("[master]\n#10.0.0.1\n[replica]\n", "has no host"),
        ("[master]\na\nb\n[etcd_cluster]\ne\n", "second primary"),
        ("[master]\ndb[1:999999]\n", "more than 1000 hosts"),
    ],
)
def test_an_inventory_that_is_not_one_cluster_is_refused(text: str, message: str, tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match=message):
        read(tmp_path, text)


def test_a_pigsty_inventory_is_its_cluster() -> None:
    spec = sample("pigsty").spec
    assert [node.name for node in spec.nodes] == ["pg-shop-1", "pg-shop-2", "pg-shop-3"]
    assert (spec.name, len(spec.dcs), spec.version, spec.database) == ("pg-shop", 3, 18, "shop")
    assert (spec.sync, spec.watchdog, spec.haproxy.inter) == ("strict", True, "1s")


@pytest.mark.parametrize(
    ("own", "shared", "sync", "seconds"),
    [
        ("", "", "off", (30, 5, 10)),
        ("pg_rpo: 0", "pg_rto: safe", "on", (60, 10, 20)),
        ("pg_conf: oltp.yml", "pg_conf: crit.yml, version: v3.4.0", "off", (30, 10, 10)),
        ("pg_conf: crit.yml, pg_rto: 60", "", "on", (60, 20, 20)),
        ("pg_conf: crit.yml, pg_rpo: 1024, pg_rto: 60", "version: v4.1.0", "strict", (30, 5, 10)),
    ],
)
def test_pigsty_s_template_and_release_decide_sync_and_timing(
    own: str, shared: str, sync: str, seconds: tuple[int, int, int], tmp_path: Path
) -> None:
    spec = read(tmp_path, pigsty(own, shared)).spec
    assert (spec.sync, timing(spec), spec.primary().name) == (sync, PatroniTiming(*seconds), "pg-a-2")


def test_a_template_of_the_user_s_own_needs_the_live_configuration(tmp_path: Path) -> None:
    text = pigsty("pg_conf: mine.yml")
    assert "patronictl show-config" in warnings(read(tmp_path, text))
    found = read(tmp_path, text, (SAMPLES / "show-config.yml").read_text())
    assert (found.spec.sync, timing(found.spec).ttl, warnings(found)) == ("on", 25, "")


def test_one_of_several_pigsty_clusters_is_chosen(tmp_path: Path) -> None:
    other = "pg-b: {hosts: {10.0.0.9: {pg_seq: 1, pg_role: primary}}, vars: {pg_cluster: pg-b, pg_rpo: 0}}"
    with pytest.raises(ConfigError, match="pg-a, pg-b"):
        read(tmp_path, pigsty(more=other))
    spec = read(tmp_path, pigsty(more=other), cluster="pg-a").spec
    assert (spec.name, spec.sync, len(spec.nodes)) == ("pg-a", "off", 2)


def test_pigsty_s_plan_sets_the_safety_margin_of_a_watchdog(tmp_path: Path) -> None:
    guarded = read(tmp_path, pigsty("pg_rto: wide, patroni_watchdog_mode: required")).spec
    assert guarded.patroni["watchdog"] == {"safety_margin": 15}
    assert "watchdog" not in read(tmp_path, pigsty("pg_rto: wide")).spec.patroni


AUTOBASE_SWITCHES = """\
all:
  children:
    master: {hosts: {db1: }}
    replica: {hosts: {db2: , db3: }}
  vars:
    synchronous_mode: WORD
    synchronous_mode_strict: WORD
    patroni_failsafe_mode: WORD
    patroni_postgresql_use_pg_rewind: WORD
    patroni_remove_data_directory_on_rewind_failure: WORD
    patroni_remove_data_directory_on_diverged_timelines: WORD
    patroni_watchdog_mode: WORD
    with_haproxy_load_balancing: WORD
    pgbouncer_install: WORD
    postgresql_data_checksums: WORD
    postgresql_parameters: [{option: synchronous_commit, value: WORD}, {option: fsync, value: WORD}]
    patroni_slots: [{slot: orders, type: logical, plugin: pgoutput, database: shop, failover: WORD}]
"""
PIGSTY_SWITCHES = """\
all:
  children:
    pg-shop:
      hosts: {10.0.0.1: {pg_seq: 1, pg_role: primary}, 10.0.0.2: {pg_seq: 2, pg_role: replica}}
      vars:
        pg_cluster: pg-shop
        patroni_enabled: WORD
        patroni_watchdog_mode: WORD
        pg_checksum: WORD
        haproxy_enabled: WORD
        pgbouncer_enabled: WORD
        pg_parameters: {synchronous_commit: WORD, fsync: WORD}
"""


@pytest.mark.parametrize("inventory", [AUTOBASE_SWITCHES, PIGSTY_SWITCHES], ids=["autobase", "pigsty"])
@pytest.mark.parametrize(
    ("word", "boolean"), [("yes", "true"), ("On", "true"), ("NO", "false"), ("off", "false")]
)
def test_a_word_that_ansible_reads_as_a_boolean_gives_the_same_cluster(tmp_path, inventory, word, boolean):
    with_word, with_boolean = (read(tmp_path, inventory.replace("WORD", value)) for value in (word, boolean))
    assert with_word.spec == with_boolean.spec
    assert warnings(with_word) == warnings(with_boolean)

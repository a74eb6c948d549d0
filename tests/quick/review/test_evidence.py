"""The review reports only what the files determine and a service reads, the likeliest cluster first."""

import re
from pathlib import Path

import pytest
from program import outlast_in_process
from rich.console import Console
from sound_clusters import CLOUDNATIVE, PATRONI, PGPOOL, REPMGR
from sound_files import write

from outlast._internal.assess.compose.early_refusal import seems_isolable
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.formats.unknown import UnknownValue, UnknownValueError
from outlast._internal.deployment.stack.clusters import find_clusters
from outlast._internal.results.report.review import print_review
from outlast._internal.review.files import review_clusters, review_files
from outlast._internal.review.next_steps import choice_of_cluster, nothing_to_review

NODE = PATRONI.replace("@", "1")
PROXY = "listen postgres_primary\n  bind :5000\n  server a 10.0.0.1:5441 check\n"
TWO_CLUSTERS = {
    "a/db1.yml": NODE.replace("shop", "alone").replace("10.0.0.", "10.9.0."),
    **{f"z/db{n}.yml": PATRONI.replace("@", n) for n in "12"},
}


@pytest.fixture(autouse=True)
def _in_own_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def reviewed(files):
    write(Path(), files)
    return {(item.rule, item.file) for item in review_files(["."])}


def hint_for(files, is_workable=lambda *_, **__: True):
    write(Path(), files)
    return nothing_to_review(["."], is_workable).hint


@pytest.mark.parametrize("use", [str, bool, int, hash, "{}".format, ["a"].count, lambda value: value < 1])
def test_an_unknown_value_can_be_neither_compared_nor_printed(use):
    with pytest.raises(UnknownValueError):
        use(UnknownValue(FileSetting("patroni", "db1.yml")))


def test_an_unknown_value_on_one_node_hides_nothing_about_another():
    values = {"1": "${SAFE}", "2": "false", "3": "true"}
    files = {
        f"db{n}.yml": PATRONI.replace("@", n).replace("failsafe_mode: true", f"failsafe_mode: {value}")
        for n, value in values.items()
    }
    found = reviewed(files)
    assert {file for rule, file in found if rule == "patroni-no-failsafe"} == {"db2.yml"}
    assert ("patroni-seeds-differ", "db1.yml") not in found


@pytest.mark.parametrize(
    ("mount", "path"),
    [("./live/node.yml:/cfg/node.yml", "/cfg"), ("./live:/cfg", "/cfg"), ("./live:/srv", "/srv")],
)
def test_a_copy_that_no_service_reads_gets_only_a_note(mount, path):
    paused = NODE.replace("ttl: 30", "pause: true")
    found = reviewed(
        {
            "compose.yml": f"services:\n  db: {{build: image, command: patroni {path}/node.yml, volumes: [{mount}]}}\n",
            "image/Dockerfile": "FROM postgres:16\nCOPY node.yml /cfg/node.yml\n",
            "image/node.yml": paused,
            "live/node.yml": paused,
        }
    )
    assert {rule for rule, file in found if file == "image/node.yml"} == {"not-reviewed"}
    assert ("patroni-paused", "live/node.yml") in found


def test_fragments_are_one_note_and_single_servers_come_last():
    patch = "apiVersion: postgresql.cnpg.io/v1\nkind: Cluster\nmetadata: {name: p@}\nspec: {logLevel: info}\n"
    write(Path(), {f"steps/{n}.yaml": patch.replace("@", n) for n in "123"})
    write(Path(), TWO_CLUSTERS | {"cluster.yaml": CLOUDNATIVE.replace("shop", "web")})
    review = review_clusters(["."])
    assert [cluster.name for cluster in review.clusters] == ["web", "shop", "alone"]
    (note,) = [item for item in review.items if item.file.startswith("steps/")]
    assert "3 fragments" in note.summary


def test_a_rule_is_explained_once_for_all_clusters():
    write(Path(), {name: text.replace("ttl: 30", "pause: true") for name, text in TWO_CLUSTERS.items()})
    printed = outlast_in_process("assess", ".", "--review-only").out
    assert (printed.count("[patroni-paused]"), printed.count("Set pause to false")) == (2, 1)


@pytest.mark.parametrize(("workable", "end"), [("alone", "alone"), ("", "shop --review-only")])
def test_the_cluster_to_choose_is_one_that_a_lab_can_run(workable, end):
    write(Path(), TWO_CLUSTERS)
    error = choice_of_cluster(
        find_clusters(["."]), lambda _, cluster, **__: cluster == workable, translate=False
    )
    assert error.hint.splitlines()[0].endswith(f"--cluster {end}")


def test_a_hint_offers_the_replicated_chart_and_names_the_single_server():
    files = {f"{name}/Chart.yaml": "apiVersion: v2\n" for name in ("app", "db")}
    files |= {"app/values.yaml": "postgresql: {}\n", "db/values.yaml": "postgresql:\n  repmgrDatabase: r\n"}
    _, command, rest = hint_for(files).splitlines()
    assert command.strip() == "outlast assess db/values.yaml"
    assert "single PostgreSQL server (app/Chart.yaml)" in rest


def test_a_hint_names_no_command_that_the_planner_refuses():
    files = {"compose.yml": "services:\n  db: {image: bitnami/postgresql-repmgr}\n"}
    assert "--compose compose.yml" in hint_for(files)
    assert "compose.yml" not in hint_for(files, lambda *_, **__: False)


@pytest.mark.parametrize(("groups", "hosts"), [("[workers]\nw1\n", "HOST"), ("[db]\npg1\n", "pg1")])
def test_a_hint_names_only_the_hosts_of_the_cluster(groups, hosts):
    files = {"site.yml": "- hosts: db\n  roles: [repmgr]\n", "inventory": f"[etcd]\ne1\n{groups}"}
    assert f"outlast collect {hosts} --sudo" in hint_for(files)


@pytest.mark.parametrize(
    ("rule", "files", "evidence"),
    [
        (
            "repmgr-no-consensus",
            {"repmgr1.conf": REPMGR.replace("@", "1") + "primary_visibility_consensus=off\n"},
            {"repmgr2.conf": REPMGR.replace("@", "2")},
        ),
        (
            "syntax",
            {"repmgr.conf": "node_id=1\nnode_name=a\nconninfo='host=a'\npg_bindir=/opt/bin\n"},
            {"repmgr.conf": "cluster=c\nnode=1\nnode_name=a\nconninfo='host=a'\npg_bindir=/opt/bin\n"},
        ),
        (
            "no-candidate",
            {"repmgr.conf": "node_id=1\nnode_name=a\nconninfo='host=a'\n"},
            {"setup.sh": "echo failover=automatic >> /etc/repmgr.conf\n"},
        ),
        (
            "pgpool-no-failover",
            {"pgpool.conf": PGPOOL + "failover_command = ''\n"},
            {
                "compose.yml": "services:\n  db: {image: bitnami/postgresql-repmgr}\n"
                "  pool: {image: pgpool/pgpool, volumes: [./pgpool.conf:/etc/pgpool.conf]}\n"
            },
        ),
        (
            "haproxy-port",
            {"db1.yml": NODE, "haproxy.cfg": PROXY},
            {"haproxy.cfg": PROXY + "  server b 10.0.0.1:5442 check\n"},
        ),
    ],
    ids=["a pair", "repmgr 3", "a script", "a manager in an image", "other servers on the host"],
)
def test_a_warning_gives_way_to_evidence_against_it(rule, files, evidence):
    assert rule in dict(reviewed(files))
    assert rule not in dict(reviewed(evidence))


def repmgr_node(number, host):
    return (
        f"node_id={number}\nnode_name=db{number}\nconninfo='host={host} user=repmgr'\ndata_directory='/d'\n"
    )


def cluster_sizes():
    return [len(cluster.members) for cluster in find_clusters(["."]).whole]


def test_a_template_beside_a_real_file_is_not_a_node():
    found = reviewed(
        {"db1.conf": repmgr_node(1, "db1"), "template_db.conf": repmgr_node("[number]", "[host]")}
    )
    assert {rule for rule, file in found if file == "template_db.conf"} == {"not-reviewed"}
    assert cluster_sizes() == [1]


def test_words_that_a_script_replaces_are_not_values():
    files = {"first.conf": repmgr_node(1, "MYIP"), "next.conf": repmgr_node("SEQ", "MYIP")}
    assert ("repmgr-invalid-value", "next.conf") in reviewed(files)
    found = reviewed({"install.sh": 'F=/etc/repmgr.conf\nsed -i "s|MYIP|$1|;s|SEQ|$2|" "$F"\n'})
    assert not {rule for rule, _ in found} & {"repmgr-invalid-value", "repmgr-shared-address"}
    assert cluster_sizes() == [2]
    with pytest.raises(ConfigError, match="placeholder MYIP"):
        find_clusters(["."]).chosen(None).read()


def test_a_rule_that_a_script_appends_is_not_missing():
    missing = {("hba-replication", "pg_hba.conf"), ("hba-no-clients", "pg_hba.conf")}
    assert missing <= reviewed({"repmgr.conf": repmgr_node(1, "db1"), "pg_hba.conf": "local all all peer\n"})
    script = 'F=/d/pg_hba.conf\necho "host all,replication all $NET md5" >> $F\n'
    assert not missing & reviewed({"install.sh": script})


def test_a_sample_on_loopback_comes_last():
    write(Path(), {"a.yml": NODE.replace("shop", "demo").replace("10.0.0.", "127.0.0."), "b.yml": NODE})
    assert [cluster.name for cluster in find_clusters(["."]).whole] == ["shop", "demo"]


def test_a_copy_of_one_node_is_folded_and_its_container_takes_no_unit():
    project = "services:\n  db:\n    image: patroni\n    volumes: [./patroni.yml:/patroni.yml]\n"
    unit = "[Service]\nExecStart=/usr/bin/patroni /etc/patroni.yml\nRestart=no\n"
    files = {f"db{n}.yml": PATRONI.replace("@", n) for n in "12"}
    files |= {"pg/patroni.yml": NODE, "pg/compose.yml": project, "patroni.service": unit}
    assert {("unit-no-restart", "patroni.service"), ("not-reviewed", "pg/patroni.yml")} <= reviewed(files)
    assert cluster_sizes() == [2]


@pytest.mark.parametrize(("target", "sizes"), [("/etc/node.yml", []), ("/run/postgres.yml", [1])])
def test_spilo_reads_only_a_file_in_place_of_its_own(target, sizes):
    project = f"services:\n  db:\n    image: zalando/spilo-16\n    volumes: [./conf/node.yml:{target}]\n"
    write(Path(), {"compose.yml": project, "conf/node.yml": NODE})
    assert cluster_sizes() == sizes


@pytest.mark.parametrize(
    ("tag", "flag", "is_off"), [("v3.5.9", "", True), ("v3.5.9", "--enable-v2", False), ("v3.3.9", "", False)]
)
def test_the_tag_of_etcds_image_shows_whether_v2_is_off(tag, flag, is_off):
    project = (
        "services:\n  db:\n    image: patroni\n    volumes: [./node.yml:/node.yml]\n"
        f"  dcs:\n    image: coreos/etcd:{tag}\n    command: etcd --initial-cluster a=http://dcs:2380 {flag}\n"
    )
    found = reviewed({"compose.yml": project, "node.yml": NODE.replace("etcd3:", "etcd:")})
    assert (("dcs-v2", "node.yml") in found) == is_off


@pytest.mark.parametrize(
    ("host", "is_wrong"), [("10.0.0.8", True), ("10.0.0.9", False), ("192.0.2.9", False)]
)
def test_an_endpoint_beside_the_only_etcd_is_meant_for_it(host, is_wrong):
    etcd = "ETCD_NAME=a\nETCD_INITIAL_CLUSTER=a=http://10.0.0.9:2380\nETCD_LISTEN_CLIENT_URLS=http://10.0.0.9:2379\n"
    found = reviewed({"etcd.env": etcd, "db1.yml": re.sub("hosts: .*", f"host: {host}:2379", NODE)})
    assert (("etcd-listen", "etcd.env") in found) == is_wrong


def test_the_headline_counts_the_warnings_that_are_printed():
    write(Path(), {name: text.replace("failsafe_mode: true", "") for name, text in TWO_CLUSTERS.items()})
    console = Console(record=True)
    print_review(console, review_clusters(["."]))
    headline, *lines = console.export_text().splitlines()
    assert f" {sum(line.startswith('warning ') for line in lines)} warning" in headline


@pytest.mark.parametrize(("command", "is_offered"), [('sh -c "sleep 9d"', False), ("repmgrd", True)])
def test_a_project_that_only_sleeps_is_not_offered_for_a_copy(command, is_offered):
    write(Path(), {"compose.yml": f"services:\n  db:\n    image: debian\n    command: {command}\n"})
    assert seems_isolable(["compose.yml"]) == is_offered


def test_a_patch_that_was_consulted_counts_as_read():
    overlay = "resources: [db.yaml]\npatches:\n- path: more.yaml\n  target: {kind: Cluster}\n"
    patch = "- {op: replace, path: /spec/instances, value: 5}\n"
    write(Path(), {"db.yaml": CLOUDNATIVE, "kustomization.yaml": overlay, "more.yaml": patch})
    assert {record.file: record.state for record in review_clusters(["."]).files}["more.yaml"] == "read"


def test_pgbouncers_file_is_not_taken_for_an_inventory():
    pooler = "[databases]\nshop host=db1\n[pgbouncer]\npool_mode = session\n"
    assert "Ansible" not in hint_for({"pgbouncer.ini": pooler})


def test_a_file_above_the_nodes_numbered_directories_is_theirs():
    files = {f"n{n}/repmgr.conf": repmgr_node(n, f"db{n}") for n in "12"}
    assert ("no-hints", "postgresql.conf") in reviewed(files | {"postgresql.conf": "wal_level = replica\n"})


@pytest.mark.parametrize(
    ("image", "job", "script", "is_skipped"),
    [
        ("postgres:16", "./postgres:/in", "", True),
        ("postgres:16", "./postgres:/in, data1:/out", "", False),
        ("postgres:16", "", "docker cp postgres/postgresql.conf db1:/var/lib/postgresql/data", False),
        ("example/postgres-with-files", "", "", False),
    ],
)
def test_a_server_file_is_skipped_only_if_it_cannot_reach_a_server(image, job, script, is_skipped):
    services = [f"db{n}: {{image: '{image}', volumes: [data{n}:/var/lib/postgresql/data]}}" for n in "123"]
    services += [
        "pool: {image: pgpool/pgpool, volumes: [./pgpool.conf:/config/pgpool.conf]}",
        f"job: {{image: busybox, volumes: [{job}]}}",
    ]
    found = reviewed(
        {
            "compose.yml": "\n  ".join(["services:", *services]),
            "pgpool.conf": PGPOOL.replace("10.0.0.", "db"),
            "postgres/postgresql.conf": "listen_addresses = '*'\nwal_level = replica\nfsync = off\n",
            "up.sh": f"#!/bin/sh\n{script}\n",
        }
    )
    rules = {rule for rule, file in found if file == "postgres/postgresql.conf"}
    assert rules
    assert (rules == {"not-reviewed"}) == is_skipped


def test_machines_that_each_run_a_server_and_its_repmgrd_are_one_cluster():
    project = (
        "services:\n  db@: {image: 'postgres:16', volumes: [./repmgr@.conf:/etc/repmgr.conf]}\n"
        "  daemon@: {image: 'postgres:16', command: repmgrd, volumes: [./repmgr@.conf:/etc/repmgr.conf]}\n"
    )
    for n in "123":
        write(
            Path(), {f"compose.{n}.yml": project.replace("@", n), f"repmgr{n}.conf": REPMGR.replace("@", n)}
        )
    assert len(review_clusters(["."]).clusters) == 1


@pytest.mark.parametrize(("step", "is_reported"), [("connect port 8008", True), ("expect string rw", False)])
def test_a_tcp_check_tests_a_role_only_if_it_expects_an_answer(step, is_reported):
    proxy = f"{PROXY}  server b 10.0.0.2:5441 check\n  option tcp-check\n  tcp-check {step}\n"
    found = reviewed({"db1.yml": NODE, "haproxy.cfg": proxy})
    assert (("haproxy-no-role-check", "haproxy.cfg") in found) == is_reported


@pytest.mark.parametrize(("method", "is_reported"), [("basebackup", False), ("wal_g", True)])
def test_the_keys_of_a_mapping_count_as_cloning_methods(method, is_reported):
    node = NODE.replace(
        "\npostgresql:\n", f"\npostgresql:\n  create_replica_methods: {{{method}: {{a: b}}}}\n"
    )
    assert (("patroni-no-basebackup", "db1.yml") in reviewed({"db1.yml": node})) == is_reported


def test_a_stray_standby_cluster_is_not_simply_to_be_moved():
    write(Path(), {"db1.yml": NODE + "standby_cluster: {host: 10.0.0.2}\n"})
    [item] = [item for item in review_files(["."]) if item.rule == "patroni-misplaced-key"]
    assert "read-only" in item.correction


def test_a_service_that_is_commented_out_is_not_a_deployment():
    project = "services:\n  db: {image: postgres}\n  # old: {image: patroni, environment: [PATRONI_NAME=a]}\n"
    assert ("not-rendered", "compose.yml") not in reviewed({"db1.yml": NODE, "compose.yml": project})

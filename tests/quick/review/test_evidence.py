"""The review reports only what the files determine and a service reads, the likeliest cluster first."""

from pathlib import Path

import pytest
from program import outlast_in_process
from sound_clusters import CLOUDNATIVE, PATRONI, PGPOOL, REPMGR
from sound_files import write

from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.formats.unknown import UnknownValue, UnknownValueError
from outlast._internal.deployment.stack.clusters import find_clusters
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

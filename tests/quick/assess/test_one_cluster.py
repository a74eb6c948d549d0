"""A lab gets the one cluster that the review found, from the files that its services read."""

import shlex
from pathlib import Path

import pytest
from checkout import CHECKOUT
from program import outlast_in_process
from sound_clusters import ZALANDO, write_cluster

from outlast._internal.assess.sources.assessed import assessed_files
from outlast._internal.assess.sources.own_files import own_files
from outlast._internal.base.config.fields import generated_name
from outlast._internal.base.errors import ConfigError
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.review.files import review_files
from outlast._internal.translate.evidence import ImportOptions

PATRONI = (CHECKOUT / "examples/patroni/patroni.yml").read_text()
PEERS = ",".join(f"e{number}=http://etcd{number}:2380" for number in "123")
ETCD = (
    "  etcd%s:\n    image: etcd:3.5\n    environment:\n      ETCD_NAME: %s\n      ETCD_INITIAL_CLUSTER: "
    + PEERS
)


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    (tmp_path / "files").mkdir()
    monkeypatch.chdir(tmp_path / "files")


def write(path, *lines):
    Path(path).parent.mkdir(exist_ok=True)
    Path(path).write_text("\n".join([*lines, ""]))


def subject(cluster=None, translate=False):
    return assessed_files(["."], own_files(["."]), ImportOptions(cluster=cluster), translate=translate)


def files_with(rule):
    return [item.file for item in review_files(["."]) if item.rule == rule]


@pytest.mark.parametrize("length", [29, 63])
def test_failures_get_valid_and_distinct_names_however_long_the_nodes_names_are(length):
    for number in "123":
        text = PATRONI.replace("name: db1", f"name: {number.rjust(length, 'n')}")
        write(f"db{number}.yml", text.replace("10.30.0.11:", f"10.30.0.1{number}:"))
    spec = subject().spec
    failures = system(spec.system).failures(spec)
    names = [failure.drill.name for failure in failures]
    assert names == list(dict.fromkeys(map(generated_name, names)))
    assert {duty.step for failure in failures for duty in failure.duties} <= set(names)


def test_of_several_manifests_only_the_chosen_cluster_is_translated():
    for name in ("orders", "billing"):
        write(f"{name}/cluster.yaml", ZALANDO.replace("name: shop", f"name: {name}"))
    done = outlast_in_process("assess", ".", "--dry-run")
    assert "describe 2: billing, orders" in done.err
    assert "outlast assess . --cluster billing" in done.err
    assert subject("orders").sources == ("orders/cluster.yaml",)


def write_plain_project():
    write(
        "haproxy/haproxy.cfg", "listen writes", "  mode tcp", "  bind *:5000", "  server db1 db1:5432 check"
    )
    proxy = "  proxy: {image: haproxy, volumes: ['./haproxy/haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg']}"
    write("compose.yml", "services:", *(f"  db{n}: {{image: 'postgres:16'}}" for n in "123"), proxy)


@pytest.mark.parametrize("host", ["${NODE_NAME}", "db1"])
@pytest.mark.parametrize("translate", [False, True])
def test_no_manager_is_invented_for_a_project_that_runs_none(host, translate):
    write_plain_project()
    write("patroni/patroni.yml", PATRONI.replace("10.30.0.11:", f"{host}:"))
    assert files_with("not-reviewed") == ["patroni/patroni.yml"]
    with pytest.raises(ConfigError, match="no service reads this file"):
        subject(translate=translate)


def test_the_file_of_a_node_elsewhere_still_counts_beside_a_project_without_a_manager():
    write_plain_project()
    write("patroni/patroni.yml", PATRONI)
    assert "patroni/patroni.yml" not in files_with("not-reviewed")
    assert own_files(["."]).clusters


def write_shared_file():
    lines = [line for line in PATRONI.splitlines() if "connect_address" not in line and line != "name: db1"]
    write("db/patroni.yml", "\n".join(lines).replace("10.30.0.2", "etcd"))


def test_two_projects_with_the_same_etcd_are_not_compared_and_their_nodes_are_not_made_up():
    write_shared_file()
    members = [ETCD % (number, f"e{number}") for number in "123"]
    nodes = [f"  db{n}: {{image: shop/patroni, environment: {{PATRONI_NAME: db{n}}}}}" for n in "12"]
    write("etcd/stack.yml", "services:", *members)
    write("local/compose.yml", "services:", *members, *nodes)
    assert not files_with("duplicate-identity")
    assert files_with("not-reviewed") == ["etcd/stack.yml"]
    with pytest.raises(ConfigError) as refusal:
        subject()
    assert "--compose local/compose.yml" in refusal.value.hint
    assert subject(translate=True).spec.system == "patroni"


def test_projects_that_each_run_one_member_of_etcd_are_compared():
    write_shared_file()
    for number, name in zip("123", ("e1", "e2", "e2"), strict=True):
        write(f"etcd{number}/compose.yml", "services:", ETCD % (number, name))
    assert files_with("duplicate-identity") == ["etcd3/compose.yml"]


def test_a_review_without_errors_prints_the_next_command():
    for name in ("patroni", "repmgr"):
        write_cluster(Path("my files", name), name)
    done = outlast_in_process("assess", "my files", "--review-only", "--ignore", "patroni-watchdog")
    *command, name, ignore, rule, mode = shlex.split(done.out.splitlines()[-1])
    assert command == ["outlast", "assess", "./my files", "--cluster"]
    assert (ignore, rule, mode) == ("--ignore", "patroni-watchdog", "--dry-run")
    assert own_files(["my files"]).chosen(name)


def test_a_review_with_errors_prints_no_next_command():
    write("patroni.yml", PATRONI, "scope: [")
    done = outlast_in_process("assess", ".", "--review-only")
    assert done.code == 1
    assert "--dry-run" not in done.out

"""Loose files are placed by what their programs read in them, and a mistake does not hide a file."""

from pathlib import Path

import pytest
from sound_clusters import PATRONI

from outlast._internal.assess.sources.own_files import review_of
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.services import with_units
from outlast._internal.deployment.stack.clusters import find_clusters
from outlast._internal.review.files import review_clusters

PROXY = """\
listen {name}
  mode {mode}
  bind *:5000
  option httpchk GET /primary
  server n1 n1:{port} {check}
  server n2 n2:{port} {check}
"""
COMPOSE = "services:\n  db:\n    image: ghcr.io/zalando/spilo-16\n    environment: {SCOPE: shop}\n"
BASE = PATRONI.replace("name: db@\n", "")


@pytest.fixture(autouse=True)
def in_a_repository(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def put(files, numbers="123"):
    for name, text in files.items():
        for number in numbers:
            path = Path(name.replace("@", number))
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text.replace("@", number))


def findings():
    items = [item for item in review_clusters(["."]).items if item.rule != "slots-unlimited"]
    return {(item.severity, item.rule, item.file) for item in items if item.severity != "note"}


def lab():
    (cluster,) = find_clusters(["."]).clusters
    return with_units(cluster.read())


def lab_nodes():
    members = Deployment(lab()).patroni.members.values()
    return [(member.name.text, member.settings["postgresql.connect_address"].text) for member in members]


def http_checks():
    review = review_of(["."])
    return [(item.severity, item.line) for item in review.items if item.rule == "haproxy-http-to-database"]


NODES = [(f"db{number}", f"10.0.0.{number}:5432") for number in (1, 2, 3)]


@pytest.mark.parametrize(("port", "severity"), [(5432, "error"), (7000, "warning")])
def test_a_lone_proxy_that_lost_its_check_port_is_reported(port, severity):
    put({"haproxy.cfg": PROXY.format(name="main", mode="tcp", port=port, check="check")})
    assert http_checks() == [(severity, 5), (severity, 6)]


def test_that_mistake_is_reported_beside_files_that_cannot_be_reviewed():
    put(
        {
            "haproxy.cfg": PROXY.format(name="main", mode="tcp", port=5432, check="check"),
            "compose.yml": COMPOSE,
        }
    )
    assert http_checks() == [("error", 5), ("error", 6)]


@pytest.mark.parametrize("check", ["check port 8008", "check port ${API}"])
def test_a_check_with_a_port_of_its_own_is_not_reported(check):
    put({"haproxy.cfg": PROXY.format(name="main", mode="tcp", port=5432, check=check)})
    assert http_checks() == []


def test_an_http_proxy_is_not_reviewed():
    put({"haproxy.cfg": PROXY.format(name="web", mode="http", port=7000, check="check")})
    assert review_of(["."]) is None


@pytest.mark.parametrize(
    "files",
    [
        {"db@/patroni.d/base.yml": BASE, "db@/patroni.d/node.yaml": "name: db@\n"},
        {"db@/conf/00-name.yml": "name: db@\n", "db@/conf/10-rest.yml": BASE},
        {"db@/patroni/common.yml": BASE, "db@/patroni/node.yml": "name: db@\n"},
    ],
)
def test_the_fragments_of_a_directory_are_one_node(files):
    put(files)
    (cluster,) = review_clusters(["."]).clusters
    assert len(cluster.files) == 6
    assert findings() == set()
    assert lab_nodes() == NODES


def test_nodes_may_share_a_fragment_through_links():
    put(
        {
            "db@/patroni.d/node.yml": PATRONI.replace("scope: shop\n", ""),
            "db1/patroni.d/base.yml": "scope: shop\n",
        }
    )
    for host in ("db2", "db3"):
        Path(host, "patroni.d/base.yml").symlink_to("../../db1/patroni.d/base.yml")
    assert findings() == set()
    assert lab_nodes() == NODES


def test_a_container_that_mounts_fragments_merges_them():
    services = "".join(
        f"  db{number}: {{image: patroni, volumes: ['./db{number}/patroni.d:/etc/patroni.d']}}\n"
        for number in "123"
    )
    put(
        {
            "db@/patroni.d/a.yml": BASE,
            "db@/patroni.d/b.yml": "name: db@\n",
            "compose.yml": f"services:\n{services}",
        }
    )
    assert lab_nodes() == NODES


def test_a_later_fragment_overrides_an_earlier_one():
    override = 'bootstrap: {dcs: {postgresql: {parameters: {fsync: "off"}}}}\n'
    put({"db@/patroni.d/10-all.yml": PATRONI, "db@/patroni.d/20-fast.yml": override})
    assert findings() == {("error", "fsync", f"db{number}/patroni.d/20-fast.yml") for number in "123"}


def test_the_last_of_many_fragments_is_read():
    put({"db@/patroni.d/100-all.yml": PATRONI})
    put({f"db@/patroni.d/{number}-log.yml": "log: {level: INFO}\n" for number in range(101, 160)})
    put({"db@/patroni.d/999-fast.yml": 'bootstrap: {dcs: {postgresql: {parameters: {fsync: "off"}}}}\n'})
    assert findings() == {("error", "fsync", f"db{number}/patroni.d/999-fast.yml") for number in "123"}


def test_a_fragment_that_does_not_parse_is_named():
    put({"db@/patroni.d/10-all.yml": PATRONI, "db@/patroni.d/20-log.yml": "log: {level: INFO}\n"})
    put({"db2/patroni.d/20-log.yml": "log: {level: INFO\n"})
    assert findings() == {("error", "syntax", "db2/patroni.d/20-log.yml")}


def test_fragments_go_where_a_unit_reads_them():
    unit = "[Service]\nUser=postgres\nExecStart=/usr/bin/patroni /srv/conf\nRestart=on-failure\n"
    put({"db@/patroni.d/a.yml": BASE, "db@/patroni.d/b.yml": "name: db@\n", "patroni.service": unit})
    assert lab_nodes() == NODES
    assert lab().hosts[0].matching("/srv/conf/*") == ["/srv/conf/a.yml", "/srv/conf/b.yml"]


def test_the_files_of_several_nodes_in_one_directory_are_not_merged():
    put({"patroni.d/0@-node.yml": PATRONI})
    assert lab_nodes() == NODES


@pytest.mark.parametrize(
    "files",
    [
        {"patroni.d/base.yml": BASE, "patroni.d/node.yml": "name: db@\n"},
        {
            "db1.yml": PATRONI.replace("name: db@", '"name" : db@').replace(
                "address: 10.", "address:\n    10."
            )
        },
    ],
)
def test_the_copies_of_a_lone_node_get_their_own_names_and_addresses(files):
    put(files, numbers="1")
    assert lab_nodes() == NODES


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("db@/patroni.env", "  PATRONI_NAME = db@\nPATRONI_POSTGRESQL_CONNECT_ADDRESS=10.0.0.@:5432\n"),
        (
            "db@/patroni.service",
            "[Service]\nExecStart=/usr/bin/patroni /etc/patroni.yml\n"
            "  Environment = PATRONI_NAME=db@ \\\n    PATRONI_POSTGRESQL_CONNECT_ADDRESS=10.0.0.@:5432\n",
        ),
    ],
)
def test_white_space_does_not_hide_the_variables_of_a_node(name, text):
    put({"patroni.yml": BASE.replace("10.0.0.@", "0.0.0.0"), name: text})
    assert lab_nodes() == NODES


def test_white_space_and_comments_do_not_hide_the_entries_of_a_hosts_file():
    put({"db@.yml": PATRONI, "hosts": "10.0.0.1 one\n  10.0.0.2 two#was: three\n"})
    names = lab().names
    assert (names["two"], "three" in names) == ("10.0.0.2", False)


def test_copies_that_differ_in_comments_are_the_same_file():
    rules = "host all all 10.0.0.0/24 md5\n"
    put({"db@.yml": PATRONI, "conf/pg_hba.conf": rules, "etc/pg_hba.conf": f"# Clients\n  {rules}"})
    assert "unclear" not in repr(lab().differences)

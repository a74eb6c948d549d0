"""etcd, Consul, ZooKeeper and vip-manager: their effective settings, and the review of whole clusters."""

import json
import random
from pathlib import Path
from types import SimpleNamespace

import pytest
from sound_clusters import ETCD, write_cluster
from sound_files import write

from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.consul import with_switch_instead, with_texts
from outlast._internal.deployment.formats.etcd import with_option
from outlast._internal.deployment.model.consul import agent_in
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.etcd import member_in, members_in
from outlast._internal.deployment.model.zookeeper import server_in
from outlast._internal.drill.faults.network.net_partition import links_of
from outlast._internal.places.as_written.reading.reader import describe, read_stack
from outlast._internal.places.as_written.running.faults import OwnPortsPartition
from outlast._internal.review.files import corrected_files, review_files

PEERS = "db1=http://192.0.2.11:2380,db2=http://192.0.2.12:2380,db3=http://192.0.2.13:2380"
OPTIONS = {"name": "db1", "initial-cluster": PEERS, "election-timeout": "2500", "force-new-cluster": "true"}
UNIT = "db1/etc/systemd/system/etcd.service"
VARIABLES = "db1/etc/default/etcd"


@pytest.fixture
def hosts(tmp_path, monkeypatch):
    write_cluster(tmp_path, "by host")
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def loose(tmp_path, monkeypatch):
    write_cluster(tmp_path, "patroni")
    monkeypatch.chdir(tmp_path)


def replace(files, old, new):
    paths = list(Path().glob(files))
    assert any(old in path.read_text() for path in paths)
    for path in paths:
        path.write_text(path.read_text().replace(old, new))


def append(file, text):
    with Path(file).open("a") as stream:
        stream.write(f"{text}\n")


def found(*prefixes):
    items = [item for item in review_files(["."]) if item.rule.startswith(prefixes or ("etcd", "dcs", "vip"))]
    return [(item.rule, item.severity, item.file, item.line) for item in items if not item.is_trade_off]


def written(form, options, rng):
    """Return options in one of etcd's forms, in any order and among comments."""
    lines = []
    for name, value in rng.sample(sorted(options.items()), len(options)):
        text = rng.choice(["{}", '"{}"', "'{}'"]).format(value)
        variable = f"ETCD_{name.upper().replace('-', '_')}"
        flag = f"--{name}" if value == "true" else f"--{name}{rng.choice(['=', ' '])}{text}"
        lines += rng.choice([[], [f"# {variable}=other --{name}=other"]])
        lines.append(
            {"variables": f"{variable}={text}", "yaml": f"{name}: {text}", "unit": f"  {flag} \\"}[form]
        )
    start = ["[Service]", "ExecStart=/usr/bin/etcd \\"] if form == "unit" else []
    return "\n".join([*start, *lines, ""])


@pytest.mark.parametrize("form", ["variables", "yaml", "unit"])
def test_etcds_options_do_not_depend_on_their_form_order_or_comments(form):
    rng = random.Random(1)
    for _ in range(30):
        text = written(form, OPTIONS, rng)
        member = member_in(Source("etcd", text))
        assert {name: at.text.lower() for name, at in member.options.entries.items()} == OPTIONS
        assert "2500" in text.split("\n")[member["election-timeout"].line - 1]

        edited = member_in(Source("etcd", with_option(text, "force-new-cluster", "false")))
        assert (edited.is_on("force-new-cluster"), edited.peers) == (False, member.peers)


def test_a_compose_file_has_a_member_for_each_service():
    text = f"""\
x-shared: &shared
  ETCD_INITIAL_CLUSTER: {PEERS}
services:
  first:
    environment: {{<<: *shared, ETCD_NAME: db1}}
  second:
    environment: [ETCD_NAME=db2]
    command: >
      etcd -election-timeout 2500
      --initial-cluster {PEERS}
  patroni:
    environment: {{ETCD_HOSTS: first}}
"""
    first, second = members_in(Source("compose.yml", text))
    assert (first["name"].text, second["name"].text, second.value("election-timeout")) == (
        "db1",
        "db2",
        "2500",
    )
    assert (first["initial-cluster"].line, second["initial-cluster"].line) == (2, 10)


def test_a_configuration_file_hides_all_flags_and_variables(hosts):
    append(VARIABLES, "ETCD_FORCE_NEW_CLUSTER=true\nDAEMON_ARGS=--config-file /etc/etcd.yml")
    Path("db1/etc/etcd.yml").write_text(
        f"name: db1\ninitial-cluster: {PEERS}\nelection-timeout: 20000\n"
        "listen-peer-urls: http://0.0.0.0:2380\nlisten-client-urls: http://0.0.0.0:2379\n"
    )
    assert found() == [("etcd-slow-election", "warning", "db1/etc/etcd.yml", 3)]


def test_a_units_flag_and_environment_file_are_both_read(hosts):
    Path(UNIT).write_text(
        "[Service]\nEnvironment=ETCD_NAME=hidden\nEnvironmentFile=/etc/default/etcd\n"
        "ExecStart=/usr/bin/etcd \\\n  --unsafe-no-fsync\n"
    )
    assert found() == [("etcd-no-fsync", "error", UNIT, 5)]
    assert corrected_files(["."])[UNIT].endswith(b"--unsafe-no-fsync=false\n")


def test_an_option_is_not_taken_for_missing_if_an_environment_file_is(hosts):
    Path(UNIT).write_text("[Service]\nEnvironmentFile=/etc/absent\nExecStart=/usr/bin/etcd --name ${NAME}\n")
    assert found() == []


def test_a_member_on_its_default_address_is_unreachable(hosts):
    replace(VARIABLES, "ETCD_LISTEN_PEER_URLS", "# ETCD_LISTEN_PEER_URLS")
    assert found() == [("etcd-listen", "error", VARIABLES, 1)]


@pytest.mark.parametrize(
    "old_list",
    [
        PEERS.replace("db3=http://192.0.2.13", "gone=http://192.0.2.99"),
        PEERS.replace("192.0.2.13", "192.0.2.99"),
        PEERS.partition(",")[0],
    ],
)
def test_an_old_list_is_harmless_once_a_member_has_joined(hosts, old_list):
    replace(VARIABLES, PEERS, old_list)
    replace("db3/etc/default/etcd", "STATE=new", "STATE=existing")
    assert found() == []

    in_lab = [member_in(host.source("/etc/default/etcd")) for host in read_stack(["."]).hosts]
    assert {(member.value("initial-cluster"), member.joined_later) for member in in_lab} == {(PEERS, False)}


def test_founders_with_different_lists_are_an_error(hosts):
    replace(VARIABLES, "192.0.2.13", "192.0.2.99")
    assert found() == [("etcd-differs", "error", VARIABLES, 7)]


def test_force_new_cluster_is_an_error_although_the_member_lists_only_itself(hosts):
    replace(VARIABLES, PEERS, PEERS.partition(",")[0])
    replace("db[23]/etc/default/etcd", "STATE=new", "STATE=existing")
    append(VARIABLES, "ETCD_FORCE_NEW_CLUSTER=1")
    assert found() == [("etcd-force-new", "error", VARIABLES, 9)]


def test_loose_units_are_reviewed(loose):
    for number in "123":
        Path(f"etcd{number}.env").unlink()
        lines = ETCD.replace("@", number).replace("NAME=e3", "NAME=e4").split()
        text = "".join(f"Environment={line}\n" for line in lines)
        Path(f"etcd{number}.service").write_text(f"[Service]\n{text}ExecStart=/usr/bin/etcd\n")
    assert found() == [("etcd-name", "error", "etcd3.service", 2)]


def test_the_labs_copies_of_a_member_are_not_compared_with_it(loose):
    Path("etcd1.env").unlink()
    Path("etcd3.env").unlink()
    assert found("etcd", "dcs", "duplicate") == []
    hosts = read_stack(["."]).hosts
    copies = [
        member_in(host.source("/etc/default/etcd")) for host in hosts if "/etc/default/etcd" in host.files
    ]
    assert [(copy["name"].text, copy.value("listen-client-urls")) for copy in copies] == [
        (f"e{number}", f"http://10.0.0.{number}:2379") for number in "123"
    ]


def test_a_weak_quorum_is_an_error_only_with_the_stores_own_file(loose):
    Path("etcd3.env").unlink()
    replace("*.env", ",e3=http://10.0.0.3:2380", "")
    replace("db*", ",10.0.0.3:2379", "")
    assert {(rule, severity, line) for rule, severity, _, line in found()} == {
        ("dcs-quorum-on-node", "error", 4)
    }
    for path in Path().glob("*.env"):
        path.unlink()
    assert {(rule, severity, line) for rule, severity, _, line in found()} == {
        ("dcs-quorum-on-node", "warning", 5)
    }


def test_a_proxy_does_not_vote(hosts):
    append("db3/etc/default/etcd", "ETCD_PROXY=on")
    append(VARIABLES, "# ETCD_PROXY=on")
    assert Deployment(read_stack(["."])).stores.voting_hosts == ["db1", "db2"]


HCL = """\
// server = false
server = true  # bootstrap_expect = 1
bind_addr = "10.0.0.1"
/* retry_join = ["old"] */
retry_join = [
  "10.0.0.2", "provider=aws tag=a#b",
]
ui_config {
  enabled = true
}
service "web" { port = 80 }
ports { http = 8080 }
"""
JSON = {
    "server": True,
    "bind_addr": "10.0.0.1",
    "retry_join": ["10.0.0.2", "provider=aws tag=a#b"],
    "ui_config": {"enabled": True},
    "services": [{"server": False}],
    "ports": {"http": 8080},
}


@pytest.mark.parametrize("text", [HCL, json.dumps(JSON), json.dumps(JSON, indent=2, sort_keys=True)])
def test_consuls_formats_give_the_same_agent(text):
    agent = agent_in(Source("consul", text))
    assert (agent.votes, agent.self_election, agent.peers, agent.ports) == (True, None, ["10.0.0.2"], [8080])

    edited = with_texts(text, lambda key, value: "10.0.0.9" if key == "bind_addr" else value)
    assert edited == text.replace("10.0.0.1", "10.0.0.9")
    old = with_switch_instead(text, "ui_config", "ui")
    assert (agent_in(Source("consul", old)).settings["ui"].text, old.count("\n")) == (
        "false",
        text.count("\n"),
    )


def test_any_text_can_be_read():
    rng = random.Random(2)
    pieces = [*"{}[]=:,\"'\\#\n -$", "<<A", "/*", "--name", "ETCD_NAME", "server.1", "initial-cluster", "é"]
    for _ in range(300):
        source = Source("file", "".join(rng.choices(pieces, k=20)))
        assert with_texts(source.text, lambda _, value: value) == source.text
        assert with_option(source.text, "absent", "1") == source.text
        assert (agent_in(source).votes, server_in(source).settings["dataDir"].text) == (False, "")
        assert member_in(source).peers == {}


def test_zookeepers_observers_do_not_vote():
    text = "! server.9=old:1:2\nserver.1 : zk1:2888:3888;0.0.0.0:2182\nserver.2 observer:2888:\\\n  3888\n"
    server = server_in(Source("zoo.cfg", f"{text}server.3=zk3:2888:3888:Observer;2181\n"))
    assert [(entry.host, entry.votes, entry.at.line) for entry in server.ensemble] == [
        ("zk1", True, 2),
        ("observer", True, 3),
        ("zk3", False, 5),
    ]
    assert 2182 in server.ports


def add_vip_managers(key):
    for host in ("db1", "db2", "db3"):
        Path(f"{host}/etc/default/vip-manager.yml").write_text(f"trigger-key: {key}\ntrigger-value: {host}\n")
        append(f"{host}/etc/systemd/system-preset/50-stack.preset", "enable vip-manager.service")


def test_vip_manager_watches_the_key_of_its_citus_group(hosts):
    add_vip_managers("/service/shop/2/leader")
    for host in ("db1", "db2", "db3"):
        append(f"{host}/etc/patroni/patroni.yml", "citus: {group: 2, database: shop}")
    assert found() == []
    replace("db2/**/vip-manager.yml", "/2/", "/")
    assert b"/service/shop/2/leader" in corrected_files(["."])["db2/etc/default/vip-manager.yml"]


def test_etcd_does_not_add_a_missing_slash_to_a_key(hosts):
    add_vip_managers("service/shop/leader")
    assert {(rule, severity) for rule, severity, *_ in found()} == {("vip-manager-key", "error")}


def test_a_variable_overrides_vip_managers_file(hosts):
    add_vip_managers("/service/shop/leader")
    replace("db1/**/vip-manager.yml", "shop", "other")
    Path("db1/etc/systemd/system/vip-manager.service").write_text(
        "[Service]\nEnvironment=VIP_TRIGGER_KEY=/service/shop/leader\n"
        "ExecStart=/usr/bin/vip-manager --config=/etc/default/vip-manager.yml\n"
    )
    assert found() == []


def test_a_zookeeper_observer_does_not_vote_but_a_dcs_partition_blocks_it(tmp_path):
    servers = "server.1=192.0.2.21:2888:3888\nserver.2=192.0.2.22:2888:3888\nserver.3=192.0.2.23:2888:3888:observer\n"
    files = {
        "zoo.cfg": f"tickTime=2000\ndataDir=/var/lib/zookeeper/\nclientPort=2181\n{servers}",
        "patroni.yml": "scope: a\nname: db1\nzookeeper: {hosts: ['192.0.2.21:2181']}\nbootstrap: {dcs: {ttl: 30}}\n"
        "postgresql: {listen: '192.0.2.11:5432', data_dir: /data}\n",
    }
    stack = read_stack([write(tmp_path, files)])
    voters = Deployment(stack).stores.voting_hosts
    assert [host.address for host in stack.hosts if host.name in voters] == ["192.0.2.21", "192.0.2.22"]

    addresses = {host.name: host.address for host in stack.hosts}
    cluster = SimpleNamespace(
        spec=ClusterSpec(**describe([str(tmp_path)])), lab=SimpleNamespace(hosts=addresses)
    )
    params = {"kind": "dcs-only", "clients": "none", "peers": "all"}
    rules = OwnPortsPartition().rules(cluster, ("db1",), params, random.Random(0))
    assert "192.0.2.23" in {addresses[link.destination] for link, _rule in links_of(rules)}

"""Files as people publish them: with hidden addresses, in text files, and beside their setup scripts."""

from pathlib import Path

import pytest

from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.services import running
from outlast._internal.places.as_written.production.entry import application
from outlast._internal.places.as_written.reading.reader import read_stack
from outlast._internal.review.files import review_clusters
from outlast._internal.review.files.corrections import corrected_files

ADDRESSES = ("10.0.0.1", "10.0.0.2", "10.0.0.3")
BRACKETED = ("<node1_ip>", "<node2_ip>", "<node3_ip>")
KEEPALIVED = """\
vrrp_instance main {
  interface DEVICE
  virtual_router_id 51
  virtual_ipaddress {
    ADDRESS/24
  }
}
"""


@pytest.fixture(autouse=True)
def in_a_repository(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def patroni(number, hosts, replicas):
    rules = "".join(f"  - host replication replicator {host}/32 md5\n" for host in replicas)
    return f"""\
scope: shop
name: db{number}
restapi:
  listen: 0.0.0.0:8008
  connect_address: {hosts[number - 1]}:8008
etcd3:
  hosts: {",".join(f"{host}:2379" for host in hosts)}
bootstrap:
  dcs:
    ttl: 30
  pg_hba:
{rules}  - host all all 0.0.0.0/0 md5
postgresql:
  listen: 0.0.0.0:5432
  connect_address: {hosts[number - 1]}:5432
  data_dir: /data/patroni
  authentication:
    replication: {{username: replicator, password: <password>}}
    superuser: {{username: postgres, password: <password>}}
"""


def haproxy(hosts):
    servers = "".join(f"  server db{at} {host}:5432 check port 8008\n" for at, host in enumerate(hosts, 1))
    return f"listen main\n  mode tcp\n  bind *:5000\n  option httpchk GET /primary\n{servers}"


def put(hosts, others, replicas=None):
    files = {f"db{number}.yml": patroni(number, hosts, replicas or hosts) for number in (1, 2, 3)}
    for name, text in (files | others).items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


def decisive(stack):
    return {(Path(own.file).name, own.line) for own in stack.differences if own.decisive}


def hosts_of(stack, program):
    return [service.host.name for service in running(stack, program)]


@pytest.mark.parametrize("form", ["<node@_ip>", "<db@>", "NODE@-IP", "ip_db@", "10.0.x.@", "${NODE@}"])
def test_each_placeholder_gets_one_address_in_all_files(form):
    hosts = [form.replace("@", number) for number in "123"]
    put(hosts, {"haproxy.cfg": haproxy(hosts)})
    stack = read_stack(["."])
    addresses = [service.host.address for service in running(stack, "patroni")]
    assert stack.placeholders == dict(zip(addresses, hosts, strict=True))
    assert stack.hosts[1].text("/etc/patroni/patroni.yml") == patroni(2, addresses, addresses)
    assert stack.hosts[-1].text("/etc/haproxy/haproxy.cfg") == haproxy(addresses)
    assert f"{hosts[0]} is a placeholder" in [own.yours for own in stack.differences]
    assert decisive(stack) == set()


@pytest.mark.parametrize("form", ["ip-10-0-0-@", "db@", "db@-ip.example.com"])
def test_a_host_name_is_not_a_placeholder(form):
    put([form.replace("@", number) for number in "123"], {})
    assert read_stack(["."]).placeholders == {}


def test_a_virtual_address_and_its_interface_are_filled_in():
    text = KEEPALIVED.replace("DEVICE", "<interface>").replace("ADDRESS", "VIRTUAL_IP")
    put(BRACKETED, {"keepalived.conf": text})
    filled = read_stack(["."]).hosts[0].text("/etc/keepalived/keepalived.conf")
    assert filled == KEEPALIVED.replace("DEVICE", "eth0").replace("ADDRESS", "192.0.2.14")


@pytest.mark.parametrize(
    ("hosts", "servers", "replicas"),
    [
        (["<ip>"] * 3, BRACKETED, BRACKETED),
        (BRACKETED, ["<node1_ip>"] * 3, BRACKETED),
        (BRACKETED, ["<primary_ip>", "<standby_ip>"], BRACKETED),
        (BRACKETED, BRACKETED, ["<standby_ip>"]),
        ([*ADDRESSES[:2], "<node3_ip>"], ADDRESSES[:2], ADDRESSES[:2]),
    ],
)
def test_placeholders_that_do_not_each_mean_one_machine_are_refused(hosts, servers, replicas):
    put(hosts, {"haproxy.cfg": haproxy(servers)}, replicas)
    with pytest.raises(ConfigError, match="the node's address is the placeholder"):
        read_stack(["."])


def test_one_placeholder_for_all_members_of_the_dcs_is_refused():
    members = ",".join(f"{host}:2379" for host in BRACKETED)
    put(BRACKETED, {})
    for file in Path().glob("db?.yml"):
        file.write_text(file.read_text().replace(members, ",".join(["<etcd_ip>:2379"] * 3)))
    with pytest.raises(ConfigError, match="the node's address is the placeholder"):
        read_stack(["."])


def test_a_finding_and_its_correction_use_the_placeholder():
    put(BRACKETED, {}, BRACKETED[:2])
    errors = [item for item in review_clusters(["."]).items if item.severity == "error"]
    assert {item.summary for item in errors} == {
        "pg_hba does not admit replication from db3 (<node3_ip>) as replicator"
    }
    assert "host replication replicator <node3_ip>/32" in corrected_files(["."])["db1.yml"].decode()


@pytest.mark.parametrize(
    ("command", "is_decisive"),
    [
        ("patronictl edit-config -s ttl=20", True),
        ('echo "host all all all trust" >> /etc/postgresql/16/main/pg_hba.conf', True),
        ("cat >/etc/patroni/patroni.yml <<EOF", True),
        ("sudo sed -i 's/30/20/' /etc/patroni.yml", True),
        ('F=/etc/patroni.yml; sed -i s/30/20/ "$F"', True),
        ("echo net.ipv4.ip_nonlocal_bind=1 >> /etc/sysctl.conf", True),
        ("cat new > $(dirname $0)/patroni.yml", True),
        ("modprobe softdog", True),
        ("echo vm.swappiness=1 >> /etc/sysctl.conf", False),
        ('echo "Now run patronictl edit-config"', False),
        ("curl localhost:8008 > /tmp/patroni.json", False),
        ("id 2>&1 && patronictl -c /etc/patroni.yml list", False),
    ],
)
def test_a_setup_script_is_decisive_only_at_a_line_that_changes_the_cluster(command, is_decisive):
    put(ADDRESSES, {"setup.sh": f"#!/bin/sh\napt-get install patroni\n{command}\n"})
    assert decisive(read_stack(["."])) == ({("setup.sh", 3)} if is_decisive else set())


def test_directories_that_are_named_after_balancers_are_their_hosts():
    vrrp = KEEPALIVED.replace("DEVICE", "eth0").replace("ADDRESS", "10.0.0.100")
    files = {"haproxy.cfg": haproxy(ADDRESSES), "keepalived.conf": vrrp}
    put(ADDRESSES, {f"{host}/{name}": text for host in ("lb1", "lb2") for name, text in files.items()})
    stack = read_stack(["."])
    assert hosts_of(stack, "haproxy") == hosts_of(stack, "keepalived") == ["lb1", "lb2"]
    assert decisive(stack) == set()


def test_as_many_proxies_as_nodes_may_run_on_the_nodes():
    put(ADDRESSES, {f"haproxy{number}/haproxy.cfg": haproxy(ADDRESSES) for number in "123"})
    assert decisive(read_stack(["."])) == {("haproxy.cfg", None)}


@pytest.mark.parametrize(("preamble", "hosts"), [("", ["haproxy1"]), ("Try this one:\n", [])])
def test_a_text_file_is_configuration_unless_it_only_quotes_some(preamble, hosts):
    put(ADDRESSES, {"haproxy.txt": preamble + haproxy(ADDRESSES)})
    assert hosts_of(read_stack(["."]), "haproxy") == hosts


def test_a_proxy_on_its_servers_port_is_known_to_have_its_own_host():
    vrrp = KEEPALIVED.replace("DEVICE", "eth0").replace("ADDRESS", "10.0.0.100")
    pair = {"keepalived-master.conf": vrrp, "keepalived-backup.conf": vrrp}
    put(ADDRESSES, pair | {"haproxy.cfg": haproxy(ADDRESSES)})
    assert decisive(read_stack(["."])) == {(name, None) for name in pair}
    put(ADDRESSES, {"haproxy.cfg": haproxy(ADDRESSES).replace(":5000", ":5432")})
    assert decisive(read_stack(["."])) == set()


@pytest.mark.parametrize(("port", "hosts"), [(8008, ["db1", "db2", "db3"]), (7000, ["keepalived1"])])
def test_a_keepalived_that_checks_a_local_patroni_runs_on_the_nodes(port, hosts):
    vrrp = KEEPALIVED.replace("DEVICE", "eth0").replace("ADDRESS", "10.0.0.100")
    files = {
        "haproxy.cfg": haproxy(ADDRESSES),
        "keepalived.conf": f"vrrp_script up {{\n  script /etc/keepalived/check.sh\n}}\n{vrrp}",
        "check.sh": f"#!/bin/sh\ncurl -f http://localhost:{port}/primary\n",
    }
    put(ADDRESSES, files)
    assert hosts_of(read_stack(["."]), "keepalived") == hosts


@pytest.mark.parametrize(
    ("setting", "is_decisive"), [("", False), ("synchronous_standby_names = db2\n", True)]
)
def test_a_postgresql_conf_that_patroni_wrote_is_not_the_base_of_the_next(setting, is_decisive):
    put(ADDRESSES, {"postgresql.conf": f"include 'postgresql.base.conf'\nwal_level = replica\n{setting}"})
    stack = read_stack(["."])
    assert not any(file.origin.endswith("postgresql.conf") for file in stack.hosts[0].files.values())
    assert decisive(stack) == ({("postgresql.conf", None)} if is_decisive else set())


def test_an_etcd_member_that_listens_everywhere_is_found_in_the_list_of_members():
    peers = ",".join(f"e{at}=http://{host}:2380" for at, host in enumerate(ADDRESSES, 1))
    text = f"ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380\nETCD_INITIAL_CLUSTER={peers}\n"
    put(ADDRESSES, {f"{name}-etcd.conf": f"ETCD_NAME=e{at}\n{text}" for at, name in enumerate("cab", 1)})
    origins = [host.origin_of("/etc/default/etcd") for host in read_stack(["."]).hosts]
    assert origins == ["c-etcd.conf", "a-etcd.conf", "b-etcd.conf"]


def put_pgpool(hosts):
    Path("pgpool.conf").write_text(
        "".join(f"backend_hostname{at} = '{host}'\n" for at, host in enumerate(hosts))
    )


def test_each_backend_gets_the_file_that_is_named_after_its_role():
    put_pgpool(ADDRESSES)
    names = [f"postgresql_{role}.conf" for role in ("master", "slave1", "slave2")]
    for size, name in enumerate(names, 1):
        Path(name).write_text(f"work_mem = {size}MB\n")
    stack = read_stack(["."])
    assert [
        service.host.origin_of(service.host.matching("/etc/*/postgresql.conf")[0])
        for service in running(stack, "postgres")
    ] == names
    assert decisive(stack) == set()


def test_a_pgpool_runs_on_the_backend_that_it_calls_localhost():
    put_pgpool(["10.0.0.1", "localhost"])
    stack = read_stack(["."])
    assert hosts_of(stack, "postgres") == ["db1", "db2"]
    assert hosts_of(stack, "pgpool") == ["db2"]


def test_several_backends_on_localhost_are_refused():
    put_pgpool(["localhost", "127.0.0.1", "10.0.0.1"])
    with pytest.raises(ConfigError, match="has no address of its own"):
        read_stack(["."])


def test_examples_are_the_cluster_only_if_there_is_no_other():
    put(ADDRESSES, {"haproxy.cfg.example": haproxy(ADDRESSES)})
    assert hosts_of(read_stack(["."]), "haproxy") == []
    for file in list(Path().glob("db?.yml")):
        file.rename(f"{file}.example")
    stack = read_stack(["."])
    assert hosts_of(stack, "patroni") == ["db1", "db2", "db3"]
    assert hosts_of(stack, "haproxy") == ["haproxy1"]
    assert "db1.yml.example" in [
        own.file for own in stack.differences if own.yours == "this file is an example"
    ]


def put_model(word, servers):
    model = patroni(1, [word], servers).replace(f"hosts: {word}:2379", "hosts: store:2379")
    Path("patroni.yml").write_text(model)
    Path("haproxy.cfg").write_text(haproxy(servers))


@pytest.mark.parametrize("servers", [BRACKETED, ADDRESSES])
@pytest.mark.parametrize("word", ["<nodeN_ip>", "<this node ip>", "NODE_IP"])
def test_a_model_for_every_node_serves_the_nodes_that_the_proxy_lists(word, servers):
    put_model(word, servers)
    stack = read_stack(["."])
    nodes = [service.host for service in running(stack, "patroni")]
    assert stack.hosts[-1].text("/etc/haproxy/haproxy.cfg") == haproxy([node.address for node in nodes])
    for node in nodes:
        assert f"{node.address}:5432" in node.text("/etc/patroni/patroni.yml")
    assert decisive(stack) == set()


@pytest.mark.parametrize("servers", [BRACKETED, ADDRESSES])
def test_a_particular_node_that_the_proxy_lacks_is_not_taken_for_one_that_it_lists(servers):
    put_model("<primary_ip>", servers)
    with pytest.raises(ConfigError, match="the node's address is the placeholder"):
        read_stack(["."])


VRRP = KEEPALIVED.replace("DEVICE", "eth0").replace("ADDRESS", "10.0.0.100")
NAMED_ROUTERS = {f"keepalived-{at}.conf": f"global_defs {{\n  router_id db{at}\n}}\n{VRRP}" for at in "12"}


@pytest.mark.parametrize(
    ("files", "hosts", "is_guess"),
    [
        ({f"keepalived-lb{at}.conf": VRRP for at in "12"}, ["lb1", "lb2"], False),
        (NAMED_ROUTERS, ["db1", "db2"], False),
        ({f"keepalived{at}.conf": VRRP for at in "123"}, ["db1", "db2", "db3"], True),
    ],
)
def test_keepalived_runs_where_its_files_suggest(files, hosts, is_guess):
    put(ADDRESSES, files | {"haproxy.cfg": haproxy(ADDRESSES)})
    stack = read_stack(["."])
    assert hosts_of(stack, "keepalived") == hosts_of(stack, "haproxy") == hosts
    assert decisive(stack) == {(name, None) for name in files if is_guess}


def test_the_only_node_of_the_files_may_have_a_placeholder():
    Path("repmgr.conf").write_text(
        "node_id=1\nnode_name=db1\nconninfo='host=<IP of this node> user=repmgr'\ndata_directory='/data'\n"
    )
    stack = read_stack(["."])
    assert hosts_of(stack, "repmgrd") == ["db1", "db2", "db3"]
    assert stack.placeholders == {stack.hosts[0].address: "<IP of this node>"}


def test_a_witness_without_a_file_is_not_taken_for_a_database_node():
    Path("repmgr.conf").write_text("node_id=1\nnode_name=db1\nconninfo='host=db1'\ndata_directory='/data'\n")
    Path("hosts").write_text("10.0.0.1 db1\n10.0.0.2 db2\n10.0.0.3 witness\n")
    Path("pg_hba.conf").write_text("".join(f"host replication all {host}/32 trust\n" for host in ADDRESSES))
    assert Deployment.of(read_stack(["."])).witness_hosts == {"witness"}


@pytest.mark.parametrize("name", ["ha-proxy-conf", "balancer", "lb.txt"])
def test_a_proxy_is_recognised_under_any_name(name):
    put(ADDRESSES, {name: haproxy(ADDRESSES)})
    stack = read_stack(["."])
    assert hosts_of(stack, "haproxy") == ["haproxy1"]
    assert decisive(stack) == set()


@pytest.mark.parametrize("name", ["README.md", "guides/setup.md", "setup-guide", "haproxy.txt"])
def test_a_proxy_that_is_only_quoted_prevents_a_pass(name):
    put(ADDRESSES, {name: f"Paste this:\n\n{haproxy(ADDRESSES)}"})
    assert decisive(read_stack(["."])) == {(Path(name).name, 3)}


@pytest.mark.parametrize(
    ("quoted", "others"), [(ADDRESSES, {"haproxy.cfg": haproxy(ADDRESSES)}), (("10.9.9.9",), {})]
)
def test_a_quotation_of_a_given_or_a_foreign_proxy_is_no_difference(quoted, others):
    put(ADDRESSES, {"README.md": f"Paste this:\n\n{haproxy(quoted)}"} | others)
    assert decisive(read_stack(["."])) == set()


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("infra/edge/haproxy.cfg", haproxy(("pg-a.corp", "pg-b.corp"))),
        ("haproxy.cfg.sample", haproxy(ADDRESSES)),
        ("floating/keepalived.conf", KEEPALIVED.replace("ADDRESS", "10.0.0.100")),
    ],
)
def test_a_proxy_file_that_no_cluster_uses_prevents_a_pass(name, text):
    put(ADDRESSES, {name: text})
    assert decisive(read_stack(["."])) == {(Path(name).name, 1)}


POOLER = "[databases]\nshop = host=HOST\n[pgbouncer]\nlisten_addr = 10.0.0.9\nlisten_port = 6432\n"
FIXED_POOLER = POOLER.replace("HOST", ADDRESSES[0])
LEADER = '{{with get "/leader"}}{{.Value}}{{end}}'


@pytest.mark.parametrize(
    ("files", "places"),
    [
        ({}, []),
        ({"pgbouncer.ini": f"{FIXED_POOLER}; shop = host={LEADER}\n"}, ["pgbouncer.ini:6"]),
        ({"confd/templates/pooler.tmpl": POOLER.replace("HOST", LEADER)}, ["pooler.tmpl:2"]),
        ({"pgbouncer.ini.j2": POOLER.replace("HOST", "{{ primary }}")}, []),
    ],
)
def test_a_proxy_that_a_template_points_at_the_primary_is_not_blamed(files, places):
    put(ADDRESSES, {"pgbouncer.ini": FIXED_POOLER} | files)
    routing = [own for own in read_stack(["."]).differences if own.decisive and own.replaces == "routing"]
    assert [Path(own.place).name for own in routing] == places


def test_a_proxy_that_a_setup_script_writes_is_a_difference_of_its_own():
    script = (
        f"patronictl edit-config -s ttl=30\ncat > /etc/pgbouncer/pgbouncer.ini <<EOF\n{FIXED_POOLER}EOF\n"
    )
    put(ADDRESSES, {"setup.sh": script})
    assert {(own.line, own.yours) for own in read_stack(["."]).differences if own.decisive} == {
        (1, "no file says where this one belongs"),
        (5, "this file configures PgBouncer"),
    }


@pytest.mark.parametrize(
    ("target", "host"),
    [("10.0.0.3 port=5000", "db3"), ("10.0.0.3 port=5432", "haproxy1"), ("10.0.0.77 port=5000", "haproxy1")],
)
def test_haproxy_runs_on_the_host_where_pgbouncer_connects_to_it(target, host):
    put(ADDRESSES, {"haproxy.cfg": haproxy(ADDRESSES), "pgbouncer.ini": POOLER.replace("HOST", target)})
    assert hosts_of(read_stack(["."]), "haproxy") == [host]


def test_the_files_of_consul_clients_are_found_in_their_own_directory():
    server = '{"server": true, "bootstrap_expect": 1, "bind_addr": "10.0.0.9"}'
    client = '{"server": false, "retry_join": ["10.0.0.9"], "bind_addr": "10.0.0.1"}'
    put(ADDRESSES, {"consul.d/server/config.json": server, "consul.d/client/db1.json": client})
    etcd = "etcd3:\n  hosts: " + ",".join(f"{host}:2379" for host in ADDRESSES)
    for path in Path().glob("db?.yml"):
        path.write_text(path.read_text().replace(etcd, "consul:\n  host: 10.0.0.9:8500"))
    assert hosts_of(read_stack(["."]), "consul") == ["db1", "consul1"]


@pytest.mark.parametrize("name", ["shop", "postgres"])
def test_clients_do_not_use_a_template_that_pgbouncer_lists_first(name):
    pooler = FIXED_POOLER.replace("shop =", f"template1 = host={ADDRESSES[0]}\n{name} =")
    put(ADDRESSES, {"pgbouncer.ini": pooler})
    assert application(read_stack(["."]))[1:] == (name, name)

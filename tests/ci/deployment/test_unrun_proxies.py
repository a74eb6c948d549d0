"""A proxy that the lab does not run prevents a pass, and so does a start that only the lab's order makes safe."""

import json
import shutil
from pathlib import Path
from textwrap import indent

import pytest

from outlast._internal.deployment.stack.clusters import find_clusters
from outlast._internal.places.as_written.reading.reader import read_stack

NODES = ("10.0.0.1", "10.0.0.2")
SERVICES = ("pg1", "pg2")
FAR = "ops/edge/site/west"
PATRONI = """\
scope: SCOPE
name: NAME
restapi: {listen: '0.0.0.0:8008', connect_address: 'HOST:8008'}
etcd3: {hosts: 'STORE:2379'}
bootstrap: {dcs: {ttl: 30}}
postgresql:
  listen: 0.0.0.0:5432
  connect_address: HOST:5432
  data_dir: /var/lib/postgresql/data
  pg_hba: [host all all all md5, host replication all all md5]
  authentication:
    superuser: {username: postgres, password: one}
    replication: {username: replicator, password: two}
"""
COMPOSE = """\
services:
  etcd: {image: quay.io/coreos/etcd:v3.5.0, healthcheck: {test: etcdctl endpoint health}}
  pg1: {image: postgres:16-patroni, command: patroni /p.yml, volumes: [./pg1.yml:/p.yml]}
  pg2: {image: postgres:16-patroni, command: patroni /p.yml, volumes: [./pg2.yml:/p.yml]}
"""
BALANCER = "  lb:\n    image: haproxy:2.8\n    volumes: [./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg]\n"
ORDERED = f"{COMPOSE}{BALANCER}    depends_on: [pg1, pg2]\n"
POOLER = "[databases]\nshop = host=HOST port=5432\n[pgbouncer]\nlisten_addr = *\n"
NGINX = "upstream db {\n  server HOST:5432;\n}\nserver {\n  listen 5000;\n  proxy_pass db;\n}\n"
CONFD = 'listen main\n  bind *:5000\n  server leader {{getv "/service/shop/leader"}}:5432\n'
RACE = "a container may start before its peers"


@pytest.fixture(autouse=True)
def in_a_repository(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def haproxy(hosts, path="/primary", port=5432):
    servers = "".join(f"  server s{at} {host}:{port} check port 8008\n" for at, host in enumerate(hosts))
    return f"listen main\n  mode tcp\n  bind *:5000\n  option httpchk GET {path}\n{servers}"


def in_yaml(text):
    return f"write_files:\n  - path: /etc/proxy\n    content: |\n{indent(text, '      ')}"


def in_script(text):
    return f"#!/bin/sh\ncat > $TARGET.new <<'EOF'\n{text}EOF\n"


def nodes(hosts, store, directory=".", scope="shop"):
    text = PATRONI.replace("STORE", store).replace("SCOPE", scope)
    return {
        f"{directory}/{name}.yml": text.replace("NAME", name).replace("HOST", host)
        for name, host in zip(SERVICES, hosts, strict=True)
    }


def write(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


def decisive(files):
    write(files)
    return [(str(Path(own.file)), own.yours) for own in read_stack(["."]).differences if own.decisive]


def on_machines(files):
    return decisive(nodes(NODES, NODES[0]) | files)


def in_containers(files):
    return decisive(nodes(SERVICES, "etcd") | {"compose.yml": COMPOSE} | files)


PROXIES = [
    ("HAProxy", haproxy(["HOST"])),
    ("PgBouncer", POOLER),
    ("Pgpool-II", "backend_hostname0 = 'HOST'\nbackend_port0 = 5432\n"),
    ("nginx", NGINX),
    ("PgCat", '[pools.shop.shards.0]\nservers = [["HOST", 5432, "primary"]]\n'),
]
WRAPPERS = [
    ("cloud-init.yml", in_yaml),
    ("install.sh", in_script),
    ("values.yaml", lambda text: f"config: {json.dumps(text)}\n"),
]


@pytest.mark.parametrize(("title", "text"), PROXIES)
@pytest.mark.parametrize(("name", "wrap"), WRAPPERS)
@pytest.mark.parametrize(("read", "host"), [(on_machines, NODES[0]), (in_containers, SERVICES[0])])
def test_an_embedded_proxy_far_from_the_nodes_is_one_difference(title, text, name, wrap, read, host):
    path = f"{FAR}/{name}"
    assert read({path: wrap(text.replace("HOST", host))}) == [(path, f"this file configures {title}")]


def test_an_embedded_keepalived_in_the_subnet_of_the_nodes_is_a_difference():
    text = "vrrp_instance main {\n  virtual_ipaddress {\n    10.0.0.100/24\n  }\n}\n"
    assert on_machines({f"{FAR}/lb.yml": in_yaml(text)}) == [
        (f"{FAR}/lb.yml", "this file configures keepalived")
    ]


@pytest.mark.parametrize(("name", "wrap"), [("lb.cfg", str), *WRAPPERS])
def test_a_second_proxy_is_a_difference_unless_it_is_a_copy(name, wrap):
    path, first = f"{FAR}/{name}", {"haproxy.cfg": haproxy(NODES)}
    assert on_machines(first | {path: wrap(haproxy(NODES))}) == []
    assert on_machines(first | {path: wrap(haproxy(NODES, "/health"))}) == [
        (path, "this file configures HAProxy")
    ]


@pytest.mark.parametrize(
    ("name", "text"),
    [
        (f"{FAR}/lb.yml", in_yaml(haproxy(["10.9.0.1"]))),
        (f"{FAR}/web.conf", NGINX.replace("HOST:5432", "10.0.0.1:8080").replace("pass db", "pass http://db")),
        (f"{FAR}/etcd.yml", in_yaml("listen etcd\n  bind *:2379\n  server a 10.0.0.1:2379 check\n")),
        ("README.md", haproxy(NODES, "/health")),
        ("docs/snippets/a/b/lb.yml", in_yaml(haproxy(NODES, "/health"))),
        ("haproxy.cfg.bak", haproxy(NODES, "/health")),
        (f"{FAR}/haproxy.cfg.j2", haproxy(["{{ host }}"])),
    ],
)
def test_other_hosts_other_protocols_documents_and_sources_are_no_difference(name, text):
    assert on_machines({"haproxy.cfg": haproxy(NODES), name: text}) == []


def test_a_template_without_hosts_is_a_difference_if_the_lab_has_no_such_proxy():
    text = haproxy(["{{ hostvars[host].address }}"]).replace("s0", "{{ host }}")
    assert on_machines({f"{FAR}/lb.j2": text}) == [(f"{FAR}/lb.j2", "this file configures HAProxy")]


def test_an_embedded_proxy_counts_only_for_the_cluster_that_it_names():
    others = ("10.0.0.11", "10.0.0.12")
    files = nodes(NODES, NODES[0], "shop") | nodes(others, others[0], "billing", "billing")
    write(files | {"shop/lb.yml": in_yaml(haproxy(others))})
    found = {
        cluster.scope: [own.yours for own in cluster.read().differences if own.decisive]
        for cluster in find_clusters(["."]).clusters
    }
    assert found == {"shop": [], "billing": ["this file configures HAProxy"]}


def test_the_proxy_of_another_compose_project_with_the_same_names_is_no_difference():
    other = "services:\n  pg1:\n    image: bitnami/postgresql\n"
    assert in_containers({"plain/compose.yml": other, "plain/nginx.conf": NGINX.replace("HOST", "pg1")}) == []


def test_a_proxy_on_the_published_ports_is_a_difference():
    compose = COMPOSE.replace("pg1: {", "pg1: {ports: ['5441:5432'], ")
    files = {
        "compose.yml": compose,
        f"{FAR}/lb.yml": in_yaml(haproxy(["127.0.0.1"], port=5441) + "  default-server inter 2s\n"),
    }
    assert in_containers(files) == [(f"{FAR}/lb.yml", "this file configures HAProxy")]


def test_a_service_that_the_lab_leaves_out_is_the_only_difference_about_its_proxy():
    compose = f"{COMPOSE}  lb: {{image: nginx, volumes: [./nginx.conf:/etc/nginx/nginx.conf]}}\n"
    files = {"compose.yml": compose, "nginx.conf": f"stream {{\n{NGINX.replace('HOST', 'pg1')}}}\n"}
    assert in_containers(files) == [("compose.yml", "the service lb")]


@pytest.mark.parametrize(("port", "is_bypassed"), [(6432, False), (5432, True)])
def test_a_pooler_in_a_nodes_container_is_a_difference_unless_haproxy_leads_to_it(port, is_bypassed):
    files = {
        "compose.yml": ORDERED.replace(":/p.yml]", ":/p.yml, ./pgbouncer.ini:/pgbouncer.ini]"),
        "haproxy.cfg": haproxy(SERVICES, port=port),
        "pgbouncer.ini": POOLER.replace("HOST", "127.0.0.1"),
    }
    assert in_containers(files) == [("pgbouncer.ini", "this file configures PgBouncer")] * is_bypassed


def test_a_proxy_beside_a_directory_of_hosts_is_a_difference_unless_a_host_has_it():
    shutil.copytree(Path(__file__).parents[3] / "examples/patroni-keepalived", ".", dirs_exist_ok=True)
    own = Path("db1/etc/haproxy/haproxy.cfg").read_text()
    assert decisive({f"{FAR}/lb.yml": in_yaml(own)}) == []
    other = in_yaml(haproxy(["db1", "db2"]))
    assert decisive({f"{FAR}/lb.yml": other}) == [(f"{FAR}/lb.yml", "this file configures HAProxy")]


def test_a_template_that_a_container_gets_for_confd_is_a_difference():
    compose = ORDERED.replace("haproxy.cfg]", "haproxy.cfg, ./templates:/etc/confd/templates]")
    files = {"compose.yml": compose, "haproxy.cfg": haproxy(SERVICES), "templates/lb.tmpl": CONFD}
    assert in_containers(files) == [("templates/lb.tmpl", "a template points HAProxy at the primary")]


@pytest.mark.parametrize(
    ("setting", "default", "races"),
    [
        ("", "", True),
        ("depends_on: [pg1]", "", True),
        ("depends_on: [pg1, pg2]", "", False),
        ("restart: unless-stopped", "", False),
        ("", "defaults\n  default-server resolvers docker\n", False),
        ("", "defaults\n  default-server init-addr last,libc,none\n", False),
    ],
)
def test_haproxy_must_not_depend_on_names_that_may_not_resolve_yet(setting, default, races):
    files = {"compose.yml": f"{COMPOSE}{BALANCER}    {setting}\n", "haproxy.cfg": default + haproxy(SERVICES)}
    assert in_containers(files) == [("compose.yml", RACE)] * races


@pytest.mark.parametrize(
    ("script", "setting", "races"),
    [
        ("set -e\ncurl -f http://etcd:2379/health", "", True),
        ("set -e\ncurl -f http://etcd:2379/health", "depends_on: [etcd], ", True),
        ("psql -h pg1 -c 'SELECT 1' || exit 1", "", True),
        (
            "set -e\ncurl -f http://etcd:2379/health",
            "depends_on: {etcd: {condition: service_healthy}}, ",
            False,
        ),
        ("set -e\ncurl -f http://etcd:2379/health", "restart: always, ", False),
        ("set -e\nuntil curl -f http://etcd:2379/health; do sleep 1; done", "", False),
        ("set -e\ncurl -f http://etcd:2379/health || true", "", False),
        ("curl -f http://etcd:2379/health", "", False),
    ],
)
def test_a_start_script_must_not_exit_while_its_peer_starts(script, setting, races):
    start = f"{setting}command: /start.sh, volumes: [./start.sh:/start.sh, ./pg2"
    files = {
        "compose.yml": COMPOSE.replace("command: patroni /p.yml, volumes: [./pg2", start),
        "start.sh": f"#!/bin/sh\n{script}\nexec patroni /p.yml\n",
    }
    assert in_containers(files) == [("compose.yml", RACE)] * races


@pytest.mark.parametrize(("failback", "races"), [("off", True), ("on", False)])
def test_pgpool_must_not_detach_backends_that_are_still_starting(failback, races):
    service = "  pool: {image: pgpool/pgpool, restart: always, volumes: [./pgpool.conf:/etc/pgpool.conf]}\n"
    config = f"backend_hostname0 = 'pg1'\nbackend_hostname1 = 'pg2'\nauto_failback = {failback}\n"
    found = in_containers({"compose.yml": COMPOSE + service, "pgpool.conf": config})
    assert (("compose.yml", RACE) in found) is races

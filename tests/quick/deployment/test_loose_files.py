"""Loose files are placed unchanged, and whatever the lab supplies or lacks is listed."""

from __future__ import annotations

import json
import re
import shutil
from pathlib import Path

import pytest
from checkout import CHECKOUT
from click.testing import CliRunner

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.deployment.formats.units import enabled_units
from outlast._internal.deployment.hosts import FIRST_BOOT, Stack
from outlast._internal.deployment.loose.saving import read_saved_differences, save
from outlast._internal.deployment.services import running, with_units
from outlast._internal.deployment.stack.clusters import find_clusters, place
from outlast._internal.deployment.stack.directory import read_directory
from outlast._internal.deployment.stack.facts import host_facts, logins
from outlast._internal.deployment.stack.first_boot import rebuild_script
from outlast._internal.deployment.stack.passwords import RANDOM_PASSWORD, fill_passwords
from outlast._internal.frontends.cli.tools.imports import import_
from outlast._internal.places.as_written.differences.gaps import note_gaps
from outlast._internal.places.as_written.reading.reader import describe, read_stack
from outlast._internal.places.as_written.remedies.fixes import with_fix
from outlast._internal.places.as_written.software.programs import postgres_for

CONFIG = "/etc/patroni/patroni.yml"
HAPROXY = "listen pg\n  bind *:5000\n  server db1 192.0.2.1:5432\n  server east 192.0.2.7:5432\n"


def node(more: str = "", host: str = "192.0.2.1", store: str = "etcd3: {host: '192.0.2.20:2379'}") -> str:
    return f"scope: s\nname: db{host[-1]}\n{store}\npostgresql:\n  connect_address: {host}:5432\n  data_dir: /d\n{more}"


def placed(root: Path, files: dict[str, str]) -> Stack:
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    stack = place([str(root)])
    note_gaps(stack)
    return stack


def hosts_of(stack: Stack, unit: str) -> list[str]:
    return [host.address for host in stack.hosts if unit in enabled_units(host.files, host.text)]


def decisive(stack: Stack) -> list[tuple[str, int | None, str]]:
    return [(Path(one.file).name, one.line, one.yours) for one in stack.differences if one.decisive]


def test_a_single_node_is_copied_to_the_proxys_servers_but_its_store_is_not(tmp_path: Path) -> None:
    store = "etcd3: {host: '192.0.2.1:2379'}"
    stack = placed(tmp_path, {"p.yml": node(store=store), "haproxy.cfg": HAPROXY})
    assert stack.hosts[0].text(CONFIG) == node(store=store)
    copied = stack.hosts[1].text(CONFIG).replace('"', "")  # the editor may quote an address
    assert copied == node(host="192.0.2.7", store=store).replace("db7", "east")
    assert hosts_of(stack, "etcd") == ["192.0.2.1"]
    assert decisive(stack) == []


def test_consul_runs_on_the_one_host_that_patroni_connects_to(tmp_path: Path) -> None:
    stack = placed(tmp_path, {"p.yml": node(store="consul: {host: 192.0.2.9, hosts: [192.0.2.1]}")})
    assert hosts_of(stack, "consul") == ["192.0.2.9"]


@pytest.mark.parametrize("section", ["etcd", "etcd3", "zookeeper"])
def test_the_store_runs_on_exactly_the_named_hosts(tmp_path: Path, section: str) -> None:
    stack = placed(tmp_path, {"p.yml": node(store=f"{section}: {{hosts: [192.0.2.1, 192.0.2.9]}}")})
    assert hosts_of(stack, section.rstrip("3")) == ["192.0.2.1", "192.0.2.9"]


def test_one_etcd_file_stands_for_its_other_members(tmp_path: Path) -> None:
    text = (
        'ETCD_NAME="{}"\nETCD_LISTEN_PEER_URLS="http://192.0.2.{}:2380"\n'
        'ETCD_INITIAL_CLUSTER="a=http://192.0.2.20:2380,b=http://192.0.2.21:2380"\n'
    )
    stack = placed(tmp_path, {"p.yml": node(), "etcd": text.format("a", 20)})
    assert stack.hosts[-1].text("/etc/default/etcd") == text.format("b", 21)


def test_names_and_the_client_fit_the_rules_and_no_rule_is_added(tmp_path: Path) -> None:
    rules = "  pg_hba:\n  - host replication r 198.51.100.0/24 md5\n  - host all all 203.0.113.5/32 md5\n"
    stack = placed(tmp_path, {f"{name}.yml": node(rules, name) for name in ("db1", "db2")})
    assert hosts_of(stack, "patroni") == ["198.51.100.11", "198.51.100.12"]
    assert str(stack.client) == "203.0.113.5/24"
    assert not stack.hosts[0].matching("*pg_hba.conf")


def test_a_password_that_only_one_node_lacks_is_not_supplied(tmp_path: Path) -> None:
    login = "  authentication: {replication: {username: r, password: x}}\n"
    stack = placed(tmp_path, {"a.yml": node(login), "b.yml": node(host="192.0.2.2")})
    drop_in = stack.hosts[1].text("/etc/systemd/system/patroni.service.d/outlast.conf")
    assert "PATRONI_SUPERUSER_PASSWORD" in drop_in
    assert "PATRONI_REPLICATION" not in drop_in


def test_files_go_where_others_name_them_and_the_rest_changes_nothing(tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to(__file__)
    files = {
        "p.yml": node("  callbacks: {on_start: /srv/up.sh}\n"),
        "patroni.service": "[Service]\nExecStart=/opt/bin/patroni /opt/node.yml\n",
        "up.sh": "#!/bin/sh\ntrue\n",
        "stray.sh": "#!/bin/sh\ntrue\n",
    }
    stack = placed(tmp_path, files)
    assert {"/opt/node.yml", "/srv/up.sh"} <= stack.hosts[2].files.keys()
    assert decisive(stack) == []


def test_proxies_follow_the_virtual_address_and_loopback(tmp_path: Path) -> None:
    vrrp = (
        "vrrp_instance a {\n interface ens5\n unicast_src_ip SELF\n virtual_ipaddress {\n 192.0.2.99\n }\n}\n"
    )
    files = {f"k{last}.conf": vrrp.replace("SELF", f"192.0.2.{last}") for last in (31, 32)}
    files |= {
        "p.yml": node(),
        "haproxy.cfg": HAPROXY,
        "b.ini": "[databases]\n* = host=127.0.0.1\n[pgbouncer]\n",
    }
    stack = placed(tmp_path, files)
    assert hosts_of(stack, "haproxy") == ["192.0.2.31", "192.0.2.32"]
    assert hosts_of(stack, "pgbouncer") == hosts_of(stack, "patroni")
    assert stack.hosts[0].text("/etc/pgbouncer/pgbouncer.ini").startswith(files["b.ini"] + "auth_file")
    assert (stack.hosts[-1].device, stack.names["vip"], decisive(stack)) == ("ens5", "192.0.2.99", [])


def test_pgpool_gets_its_backends_but_no_wider_listen_address(tmp_path: Path) -> None:
    stack = placed(
        tmp_path,
        {"pgpool.conf": "listen_addresses = 'localhost'\nbackend_hostname0 = 'a'\nbackend_hostname1 = 'b'\n"},
    )
    assert "host=a port=5432" in stack.hosts[1].text(FIRST_BOOT)
    assert decisive(stack) == [
        ("pgpool.conf", None, "it accepts only local clients"),
    ]


def test_the_lowest_repmgr_node_is_the_first_primary(tmp_path: Path) -> None:
    stack = placed(tmp_path, {f"{n}.conf": f"node_id={n}\nconninfo='host=n{n} user=r'\n" for n in (10, 9)})
    assert [host.name for host in stack.hosts] == ["n9", "n10"]
    assert "primary register" in stack.hosts[0].text(FIRST_BOOT)
    assert "-h n9 " in stack.hosts[1].text(FIRST_BOOT)


@pytest.mark.parametrize(
    ("promoted_with", "followed_with", "is_decisive"),
    [
        ("/etc/repmgr/15/repmgr.conf", "/etc/repmgr/15/repmgr.conf", False),
        ("/etc/repmgr.conf", "/etc/repmgr/15/repmgr.conf", True),
        ("/etc/repmgr.conf", "/etc/repmgr.conf", True),
        ("/etc/repmgr/node.conf", "/etc/repmgr/15/repmgr.conf", True),
    ],
)
def test_several_paths_of_repmgr_conf_are_decisive(
    tmp_path: Path, promoted_with: str, followed_with: str, is_decisive: bool
) -> None:
    commands = (
        f"promote_command='repmgr standby promote -f {promoted_with}'\n"
        f"follow_command='repmgr standby follow -f {followed_with}'\n"
    )
    files = {f"{n}.conf": f"node_id={n}\nconninfo='host=n{n} user=r'\n{commands}" for n in (1, 2)}
    files["repmgrd"] = "REPMGRD_ENABLED=yes\nREPMGRD_CONF=/etc/repmgr/15/repmgr.conf\n"
    found = [yours for _, _, yours in decisive(placed(tmp_path, files))]
    assert ("the files disagree on the path of repmgr.conf" in found) == is_decisive


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (node(), "has the address of db1"),
        (node(host="<ip>"), "the placeholder <ip>"),
        (
            "services:\n  db: {image: postgres, volumes: ['./db1.yml:/etc/patroni.yml']}\n",
            "only if its servers run Patroni",
        ),
    ],
)
def test_what_cannot_run_is_refused(tmp_path: Path, text: str, reason: str) -> None:
    with pytest.raises(ConfigError, match=reason) as refused:
        placed(tmp_path, {"db1.yml": node(), "db2.yml": text})
    assert ("placeholders" if "<ip>" in text else "outlast import") in str(refused.value.hint)


def test_gaps_have_their_file_and_line(tmp_path: Path) -> None:
    script = (
        '#!/bin/sh\nlog() { echo "a; b"; }\ncase $1 in\n start|stop) log x ;;\nesac\ncat <<END\nno command\nEND\n'
        "aws ec2 x\nsudo -u x no-such-fence | cat\necho 198.51.100.4 # 198.51.100.5\n"
    )
    callbacks = "  callbacks: {on_start: /srv/up.sh, on_stop: 'true && /srv/gone.sh'}\n"
    stack = placed(tmp_path, {"p.yml": node(callbacks), "up.sh": script})
    watched = [gap.difference for gap in stack.watched_gaps if gap.host == stack.hosts[0].name]
    assert decisive(stack) == []
    assert [(Path(gap.file).name, gap.line, gap.yours) for gap in watched] == [
        ("p.yml", 7, "/srv/gone.sh is missing"),
        ("up.sh", 9, "this line calls a cloud or container API"),
        ("up.sh", 10, "no-such-fence is missing"),
        ("up.sh", 11, "no host is 198.51.100.4"),
    ]


def test_only_the_settings_that_do_not_fit_are_lowered(tmp_path: Path) -> None:
    text = node("  parameters: {shared_buffers: 9TB, wal_buffers: 16MB, huge_pages: 'on'}\n")
    stack = placed(
        tmp_path, {"p.yml": text, "h.cfg": f"global\n maxconn 9000000\n{HAPROXY} maxconn 8000000\n"}
    )
    assert "MB, wal_buffers: 16MB, huge_pages: 'try'}" in stack.hosts[0].text(CONFIG)
    proxy = stack.hosts[-1].text("/etc/haproxy/haproxy.cfg")
    assert ("9000000" in proxy, "8000000" in proxy) == (False, True)
    assert [one.line for one in stack.differences if one.line] == [7, 7, 2]


def test_saved_hosts_read_back_with_their_guesses(tmp_path: Path) -> None:
    stack = placed(tmp_path / "in", {"p.yml": node(host="192.0.2.255", store="consul: {host: localhost}")})
    out = str(tmp_path / "out")
    result = CliRunner().invoke(import_, [stack.origin, "--hosts", out, "--json"])
    assert json.loads(result.stdout)["hosts"]["db5"] == "192.0.2.255"
    back = read_directory(out)
    read_saved_differences(back)
    assert decisive(back)
    assert (back.names, back.client, back.differences) == (stack.names, stack.client, stack.differences)
    for one, other in zip(stack.hosts, back.hosts, strict=True):
        assert (one.name, one.addresses) == (other.name, other.addresses)
        assert {path: one.text(path) for path in one.files} == {
            path: other.text(path) for path in other.files
        }
    with pytest.raises(ConfigError, match="not empty"):
        save(stack, out)


def test_only_a_managers_rendered_file_counts_as_its_own(tmp_path: Path) -> None:
    paths = [str(tmp_path)]
    (tmp_path / "compose.yml").write_text("services:\n  db: {image: postgres}\n")
    (tmp_path / "haproxy.cfg").write_text(HAPROXY)
    (tmp_path / "a.yml").write_text(node("  bin_dir: '{{ bin }}'\n"))
    assert not find_clusters(paths).clusters
    (tmp_path / "b.yml").write_text(node())
    assert find_clusters(paths).clusters


def test_each_lab_gets_its_own_password_also_from_saved_hosts(tmp_path: Path) -> None:
    save(placed(tmp_path / "in", {"p.yml": node()}), str(tmp_path / "out"))
    passwords = {RANDOM_PASSWORD}
    for name in ("in", "in", "out", "out"):
        paths = [str(tmp_path / name)]
        before, stack = describe(paths), read_stack(paths)
        fill_passwords(stack)
        passwords.add(logins(stack)["superuser"][1])
        assert describe(paths) == before
    assert len(passwords) == 5


def test_a_rebuild_takes_a_generated_password_from_the_hosts_pgpass(tmp_path: Path) -> None:
    stack = placed(tmp_path, {"pgpool.conf": "backend_hostname0 = 'a'\nbackend_hostname1 = 'b'\n"})
    assert f":repl:{RANDOM_PASSWORD}" in stack.hosts[0].text("/var/lib/postgresql/.pgpass")
    assert "PGPASSWORD= pg_basebackup" in rebuild_script(with_units(stack), "a", "b")


def test_supplied_rules_ask_for_the_password_that_pgpool_has(tmp_path: Path) -> None:
    stack = placed(
        tmp_path, {"pgpool.conf": "backend_hostname0 = 'a'\nsr_check_user = 'w'\n", "pgpass": "*:*:*:w:own\n"}
    )
    server, pooler = stack.hosts
    assert not re.search("host.*trust", server.text(server.matching("*/pg_hba.conf")[0]))
    assert "w:TEXTown\n" in pooler.text("/etc/pgpool2/pool_passwd")
    assert re.search(r'"w" SUPERUSER REPLICATION PASSWORD \W+own', server.text(FIRST_BOOT))


def test_a_directory_gets_first_boots_that_keep_each_standbys_name_and_slot(tmp_path: Path) -> None:
    root = tmp_path / "in"
    shutil.copytree(
        CHECKOUT / "tests/support/stacks/pgpool-ssh",
        root,
        ignore=shutil.ignore_patterns("first-boot.sh"),
    )
    for name, upstream in (("db2", "db1"), ("db3", "db2")):
        with (root / name / "etc/postgresql/15/main/postgresql.conf").open("a") as file:
            file.write(f"primary_conninfo = 'host={upstream} application_name=east'\nprimary_slot_name = s\n")
    stack = read_stack([str(root)])
    assert "-S s -d 'host=db1 port=5432 user=repl application_name=east'" in stack.hosts[1].text(FIRST_BOOT)
    assert ("db3", None, "it replicates from another host") in decisive(stack)
    assert ("db2", None, "it replicates from another host") not in decisive(stack)


def test_set_up_files_matter_only_if_they_change_the_cluster(tmp_path: Path) -> None:
    install = "apt-get -y install patroni\n"
    files = {
        "p.yml": node(),
        "p.yml.j2": "scope: {{ s }}\n",
        "Vagrantfile": "x\n",
        "a.sh": install,
        "b.sh": install + "sed -i s/a/b/ /etc/patroni.yml\n",
        "c.sql": "alter system set fsync = off;\n",
    }
    assert [name for name, _, _ in decisive(placed(tmp_path, files))] == ["b.sh", "c.sql"]


def test_an_etcd_that_advertises_the_wrong_address_is_not_corrected(tmp_path: Path) -> None:
    text = (
        "ETCD_LISTEN_PEER_URLS=http://192.0.2.20:2380\nETCD_INITIAL_CLUSTER=a=http://192.0.2.20:2380\n"
        "ETCD_INITIAL_ADVERTISE_PEER_URLS=http://192.0.2.1:2380\n"
    )
    stack = placed(tmp_path, {"p.yml": node(), "etcd": text})
    assert (hosts_of(stack, "etcd"), stack.hosts[-1].text("/etc/default/etcd")) == (["192.0.2.20"], text)


def test_variables_make_several_nodes_of_one_file(tmp_path: Path) -> None:
    files = {
        f"{n}.env": f"PATRONI_NAME=n{n}\nPATRONI_POSTGRESQL_CONNECT_ADDRESS='192.0.2.{n}:5432'\n"
        for n in (5, 6)
    }
    stack = read_stack([placed(tmp_path, files | {"p.yml": node(host="localhost")}).origin])
    assert (hosts_of(stack, "patroni"), decisive(stack)) == (["192.0.2.5", "192.0.2.6"], [])
    assert host_facts(stack.hosts[1])["member"] == "n6"


def test_a_missing_version_names_its_remedy(tmp_path: Path) -> None:
    stack = placed(tmp_path, {"p.yml": node("  parameters:\n    shared_preload_libraries: no_such\n")})
    stack = read_stack([stack.origin])
    with pytest.raises(UnavailableError, match="run: outlast install postgresql 39"):
        postgres_for(stack, 39)


PROJECT = {
    "compose.yml": """\
services:
  etcd: {image: quay.io/coreos/etcd:v3.5.1, command: "etcd --listen-peer-urls http://0.0.0.0:2380"}
  app: {image: grafana/grafana}
  a: &node
    build: .
    restart: unless-stopped
    environment: {PATRONI_POSTGRESQL_DATA_DIR: /home/postgres/other, PATRONI_SUPERUSER_PASSWORD: "${OWN_PASSWORD}"}
    volumes: [./p.yml:/etc/p.yml]
  b: {<<: *node, restart: "no"}
networks: {default: {ipam: {config: [{subnet: 203.0.113.0/24}]}}}
""",
    ".env": "OWN_PASSWORD='a b%c'\n",
    "Dockerfile": 'FROM postgres:16\nUSER postgres\nCMD ["patroni", "/etc/p.yml"]\n',
    "p.yml": node("  pg_hba: [host replication r 198.51.100.0/24 md5]\n", "a", "etcd: {host: etcd}"),
}


def test_containers_become_hosts_and_keep_their_mistakes(tmp_path: Path) -> None:
    stack = read_stack([placed(tmp_path, PROJECT).origin])
    etcd, first, second = running(stack, "etcd", "patroni")
    assert (decisive(stack), describe([stack.origin])["version"]) == ([], 16)
    assert (first.host.address, first.host.text("/etc/p.yml")) == ("203.0.113.12", PROJECT["p.yml"])
    assert (first.unit.get("Restart"), second.unit.get("Restart")) == ("always", "no")
    assert (host_facts(first.host)["data"], logins(stack)["superuser"][1]) == (
        "/home/postgres/other",
        "a b%c",
    )
    assert etcd.unit.environment(etcd.host.text) == {
        "HOSTNAME": "etcd",
        "ETCD_INITIAL_ADVERTISE_PEER_URLS": "http://203.0.113.11:2380",
    }


@pytest.mark.parametrize(
    ("old", "new", "yours"),
    [
        ('restart: "no"', "mem_limit: 64m", "mem_limit"),
        ('restart: "no"', "networks: [other]", "no network has all the containers"),
        ("USER postgres\n", "", "the container runs Patroni as root"),
        ('restart: "no"', "user: root", "the container runs Patroni as root"),
        (
            "    volumes: [./p.yml",
            '    ports: ["8008:8008"]\n    volumes: [./p.yml',
            "several containers publish port 8008",
        ),
        (
            'restart: "no"}',
            "healthcheck: {test: 'check localhost:8008/primary'}}\n"
            "  c: {<<: *node, depends_on: {b: {condition: service_healthy}}}",
            "c waits for a health check that only nodes of one role pass",
        ),
        (
            'restart: "no"}',
            "depends_on: {a: {condition: service_healthy}}}",
            "b waits for a health check that your files do not define",
        ),
        (
            'restart: "no"}',
            "healthcheck: {test: [CMD, curl, -f, 'localhost:8008/health']}}\n"
            "  c: {<<: *node, depends_on: {b: {condition: service_healthy}}}",
            "a container calls curl, which its image lacks",
        ),
        (
            "  app: {image: grafana/grafana}",
            "  etcd2: {image: etcd:3.5, healthcheck: {test: etcdctl endpoint health}}\n"
            "  etcd3: {image: etcd:3.5, depends_on: {etcd2: {condition: service_healthy}}}",
            "etcd3 waits for a health check that may need etcd3 itself",
        ),
        (
            "  app: {image: grafana/grafana}",
            "  zk: {image: zookeeper:3.9, healthcheck: {test: zkServer.sh status}}\n"
            "  etcd2: {image: etcd:3.5, depends_on: {zk: {condition: service_healthy}}}",
            "ZooKeeper's health check",
        ),
        (
            'v3.5.1, command: "etcd',
            'v3.5.9, command: "sh -c etcd',
            "a container calls sh, which its image lacks",
        ),
        (
            "build: .",
            "image: postgres:16\n    command: patroni /etc/p.yml",
            "a container calls patroni, which its image lacks",
        ),
        ("grafana/grafana", "willfarrell/autoheal", "the service app"),
        ("[./p.yml", "[wal:/archive, ./p.yml", "containers share /archive"),
        ("[./p.yml", "[../x.sh:/etc/x.sh, ./p.yml", "x.sh is not among the given files"),
        ("CMD", "COPY p.yml /q.yml\nRUN sed -i s/a/b/ /q.yml\nCMD", "its Dockerfile changes q.yml"),
    ],
)
def test_what_a_host_cannot_do_for_a_container_is_decisive(
    tmp_path: Path, old: str, new: str, yours: str
) -> None:
    stack = placed(tmp_path, {name: text.replace(old, new) for name, text in PROJECT.items()})
    assert {one for _, _, one in decisive(stack)} == {yours}


IN_IMAGE = "global\n  {}\nlisten db\n  bind *:5000\n  server a a:5432\n  server b b:5432\n"
USUAL_MOUNT = "/usr/local/etc/haproxy/haproxy.cfg"


@pytest.mark.parametrize(
    ("image", "target", "setting", "doubt"),
    [
        ("haproxy:2.8", USUAL_MOUNT, "stats socket /var/lib/haproxy/stats", ""),
        ("haproxy:2.8", "/etc/haproxy/haproxy.cfg", "maxconn 100", f"its image reads {USUAL_MOUNT}"),
        ("haproxy:2.8", USUAL_MOUNT, "chroot /var/lib/haproxy", "HAProxy has chroot"),
        ("haproxy:2.8", USUAL_MOUNT, "maxconn 4000", "ulimits allows HAProxy fewer"),
        ("haproxy:2.3", USUAL_MOUNT, "chroot /var/lib/haproxy", ""),
        ("haproxy:2.8", USUAL_MOUNT, "stats socket /run/haproxy/admin.sock", "HAProxy may not create"),
    ],
)
def test_haproxy_must_suit_its_image(tmp_path, image, target, setting, doubt):
    keys = f"restart: always, ulimits: {{nofile: 1024}}, volumes: ['./haproxy.cfg:{target}']"
    service = f"lb: {{image: '{image}', {keys}}}"
    compose = PROJECT["compose.yml"].replace("app: {image: grafana/grafana}", service)
    stack = placed(tmp_path, PROJECT | {"compose.yml": compose, "haproxy.cfg": IN_IMAGE.format(setting)})
    assert [yours.startswith(doubt) for _, _, yours in decisive(stack)] == [True] * bool(doubt)


@pytest.mark.parametrize(
    ("data", "volume", "step", "doubt"),
    [
        ("/var/lib/postgresql/data", "./pg:/var/lib/postgresql/data", "", "Docker creates the directory"),
        ("/var/lib/postgresql/data/pg", "pg:/var/lib/postgresql/data", "", ""),
        ("/data/pg", "pg:/data", "", "nothing in its image gives /data to postgres"),
        ("/data/pg", "logs:/var/log/own", "RUN mkdir /data", "nothing in its image gives /data/pg"),
        ("/data/pg", "pg:/data", "RUN mkdir /data && chown postgres /data", ""),
    ],
)
def test_a_containers_user_must_own_its_data_directory(tmp_path, data, volume, step, doubt):
    compose = PROJECT["compose.yml"].replace("/home/postgres/other", data)
    compose = compose.replace('restart: "no"', f"volumes: [./p.yml:/etc/p.yml, {volume}]")
    dockerfile = PROJECT["Dockerfile"].replace("USER", f"{step}\nUSER")
    stack = placed(tmp_path, PROJECT | {"compose.yml": compose, "Dockerfile": dockerfile})
    found = [yours for _, _, yours in decisive(stack)]
    assert any(yours.startswith(doubt) for yours in found) if doubt else found == []


@pytest.mark.parametrize("variables", ["", "ALLOW_NONE_AUTHENTICATION: 'yes'"])
def test_bitnamis_etcd_must_be_allowed_to_start_without_a_password(tmp_path, variables):
    old = PROJECT["compose.yml"].splitlines()[1]
    service = f"  etcd: {{image: 'bitnami/etcd:3.5', environment: {{{variables}}}}}"
    stack = placed(tmp_path, PROJECT | {"compose.yml": PROJECT["compose.yml"].replace(old, service)})
    assert ["Bitnami's etcd exits" in yours for _, _, yours in decisive(stack)] == [True] * (not variables)


@pytest.mark.parametrize(
    ("base", "step", "absent"),
    [
        ("postgres:16", "", ["curl", "wget"]),
        ("postgres:16-alpine", "", ["curl"]),
        ("python:3.12-alpine", "RUN apk add curl", ["bash"]),
        ("debian:12", "RUN apt-get install -y curl wget", []),
        ("debian:12", "RUN apt-get install -y $PACKAGES && ./setup.sh", []),
        (
            "debian:12",
            "RUN apt-get install -y libcurl4 postgresql-$MAJOR && chmod +x /a.sh",
            ["curl", "wget"],
        ),
        ("example/postgres-ha:1", "", []),
    ],
)
def test_a_start_script_has_only_the_programs_of_its_image(tmp_path, base, step, absent):
    dockerfile = f'FROM {base}\n{step}\nCOPY start.sh /\nUSER postgres\nCMD ["/start.sh"]\n'
    script = "#!/bin/bash\ncurl localhost || wget localhost\ncommand -v jq && jq .\nexec patroni /etc/p.yml\n"
    stack = placed(tmp_path, PROJECT | {"Dockerfile": dockerfile, "start.sh": script})
    lacking = {yours.split()[3].rstrip(",") for _, _, yours in decisive(stack) if "image lacks" in yours}
    assert sorted(lacking) == absent


@pytest.mark.parametrize(
    ("new", "reason"),
    [
        ("image: ghcr.io/zalando/spilo-16", "no configuration of Patroni"),
        ("build: .\n    env_file: ../outside.env", "outside the given directory"),
        ("build: .\n    network_mode: service:app", "an address of its own"),
    ],
)
def test_containers_that_the_files_do_not_describe_are_refused(tmp_path: Path, new: str, reason: str) -> None:
    with pytest.raises(ConfigError, match=reason):
        placed(tmp_path, PROJECT | {"compose.yml": PROJECT["compose.yml"].replace("build: .", new)})


def test_a_damaged_proxy_file_is_not_dropped_silently(tmp_path: Path) -> None:
    stack = placed(tmp_path, {"p.yml": node(), "haproxy.cfg": ""})
    assert decisive(stack) == [("haproxy.cfg", None, "this file has no settings")]


def test_live_settings_are_never_ignored_for_their_name(tmp_path: Path) -> None:
    live = "ttl: 20\nloop_wait: 2\nretry_timeout: 5\npause: true\n"
    stack = placed(
        tmp_path / "loose", {"p.yml": node(), "show-config.txt": live, "notes.txt": "Ask the DBA.\n"}
    )
    assert stack.live_settings.text == live
    assert decisive(stack) == []
    save(stack, tmp_path / "hosts")
    assert decisive(read_directory(str(tmp_path / "hosts"))) == []
    (tmp_path / "hosts/patroni-live.yml").rename(tmp_path / "hosts/live.out")
    assert decisive(read_directory(str(tmp_path / "hosts"))) == [
        ("live.out", None, "this file is in no host's directory")
    ]


def test_a_node_in_a_text_file_is_placed(tmp_path: Path) -> None:
    other = node("tags: {nofailover: true}\n", host="192.0.2.7")
    stack = placed(tmp_path, {"p.yml": node(), "q.txt": other, "haproxy.cfg.txt": HAPROXY})
    assert stack.hosts[1].text(CONFIG) == other
    assert len(hosts_of(stack, "haproxy")) == 1


def test_a_password_that_yaml_takes_for_a_tag_is_refused_unseen(tmp_path: Path) -> None:
    (tmp_path / "p.yml").write_text(node("  authentication:\n    superuser:\n      password: !Secret77\n"))
    with pytest.raises(ConfigError, match=r"p.yml:9.*starts with !") as refused:
        read_stack([str(tmp_path)])
    assert "Secret" not in str(refused.value)


def test_recovery_waits_until_keepalived_could_have_taken_the_address_back(tmp_path: Path) -> None:
    keepalived = (
        "vrrp_script c {\n interval 2\n rise 3\n}\nvrrp_instance V {\n interface eth0\n preempt_delay 5\n"
    )
    keepalived += " # advert_int 9\n virtual_ipaddress {\n 192.0.2.100\n }\n}\n"
    placed(tmp_path, {"p.yml": node(), "keepalived.conf": keepalived})
    assert describe([str(tmp_path)])["stack"]["failback_s"] == 2 * 3 + 4 + 5 + 1


def test_no_fix_is_tried_on_files_that_changed_meanwhile(tmp_path: Path) -> None:
    (tmp_path / "p.yml").write_text(node())
    spec = load_cluster(tmp_path)
    (tmp_path / "p.yml").write_text(node("watchdog: {mode: required}\n"))
    with pytest.raises(UnavailableError, match="changed during the assessment"):
        with_fix(spec, {"sync": "on"})

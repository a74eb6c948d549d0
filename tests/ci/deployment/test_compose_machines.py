"""A Compose project that runs on several machines, and what a lab leaves out of a project."""

import subprocess
from pathlib import Path

import pytest
from click.testing import CliRunner
from terminal import Talk

from outlast._internal.assess.planning.hints import is_workable
from outlast._internal.assess.sources.assessed import assessed_files
from outlast._internal.assess.sources.machine_files import ask_for_machine_files, with_machine_files
from outlast._internal.assess.sources.own_files import review_of
from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.questions import asking_with
from outlast._internal.deployment.hosts import CONTAINER_START
from outlast._internal.deployment.loose.supervisor import supervised_programs, supervisor_script
from outlast._internal.deployment.model.patroni import local_config
from outlast._internal.deployment.services import running
from outlast._internal.deployment.stack.clusters import find_clusters
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.places.as_written.production.auth_query import files_lacking_workload
from outlast._internal.places.as_written.production.directories import supplied_directories
from outlast._internal.places.as_written.reading.reader import describe, read_stack
from outlast._internal.places.as_written.section import facts_of
from outlast._internal.places.as_written.startup.obstacles import require_dcs
from outlast._internal.review.files import review_files
from outlast._internal.review.next_steps import instead_of_translating
from outlast._internal.translate.evidence import ImportOptions

PATRONI = """\
scope: demo
restapi: {listen: '0.0.0.0:8008'}
etcd3: {hosts: 'localhost:2379'}
bootstrap: {dcs: {ttl: 30}}
postgresql:
  listen: 0.0.0.0:5432
  data_dir: /var/lib/postgresql/data
  pg_hba: [host all all all md5, host replication all all md5]
  authentication:
    superuser: {username: postgres, password: one}
    replication: {username: replicator, password: two}
"""
COMPOSE = """\
services:
  etcd:
    image: etcd
    restart: always
    ports: ["2379:2379", "2380:2380"]
    environment:
      ETCD_NAME: ${NODE}
      ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
      ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
      ETCD_ADVERTISE_CLIENT_URLS: http://${ADDRESS}:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://${ADDRESS}:2380
      ETCD_INITIAL_CLUSTER: db1=http://10.0.0.1:2380,db2=http://10.0.0.2:2380,db3=http://10.0.0.3:2380
  patroni:
    image: patroni
    restart: unless-stopped
    command: patroni /p.yml
    volumes: [./p.yml:/p.yml]
    ports: ["5432:5432", "8008:8008"]
    environment:
      PATRONI_NAME: ${NODE}
      PATRONI_ETCD3_HOSTS: ${STORES}
      PATRONI_RESTAPI_CONNECT_ADDRESS: ${ADDRESS}:8008
      PATRONI_POSTGRESQL_CONNECT_ADDRESS: ${ADDRESS}:5432
"""
ENV = {
    f".env.db{n}": f"NODE=db{n}\nADDRESS=10.0.0.{n}\nSTORES=10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379\n"
    for n in (1, 2, 3)
}
MACHINES = [(f"db{n}", f"10.0.0.{n}") for n in (1, 2, 3)]
ONE_MACHINE = """\
services:
  etcd: {image: quay.io/coreos/etcd:v3.5.0}
  a: &node
    image: postgres:16-patroni
    command: patroni /p.yml
    volumes: [./p.yml:/p.yml]
    environment: {PATRONI_NAME: a, PATRONI_POSTGRESQL_CONNECT_ADDRESS: "a:5432"}
  b:
    <<: *node
    environment: {PATRONI_NAME: b, PATRONI_POSTGRESQL_CONNECT_ADDRESS: "b:5432"}
"""


@pytest.fixture(autouse=True)
def in_project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write(files):
    for name, text in files.items():
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_text(text)


def machines(old="", new=""):
    write({"compose.yml": COMPOSE.replace(old, new), "p.yml": PATRONI, **ENV})
    return read_stack(with_machine_files((".",), list(ENV)))


def one_machine(old="", new="", **files):
    patroni = PATRONI.replace("localhost", "etcd")
    write({"compose.yml": ONE_MACHINE.replace(old, new, 1), "p.yml": patroni, **files})
    return read_stack(["."])


def decisive(stack):
    return sorted({difference.yours for difference in stack.differences if difference.decisive})


def nodes(stack):
    return [(local_config(service).name.text, service.host.address) for service in running(stack, "patroni")]


def test_a_variable_without_a_value_is_named_with_the_files_that_set_it():
    write({"compose.yml": COMPOSE, "p.yml": PATRONI, **ENV})
    with pytest.raises(ConfigError) as raised:
        assessed_files(["."], find_clusters(["."]), ImportOptions())
    assert raised.value.message == (
        "compose.yml:21: PATRONI_ETCD3_HOSTS needs the variable STORES, which has no value; "
        "it is set in .env.db1, .env.db2, .env.db3"
    )
    assert "--machine-env .env.db1 --machine-env .env.db2 --machine-env .env.db3" in raised.value.hint


def test_each_env_file_becomes_a_host_with_all_containers():
    stack = machines()
    assert nodes(stack) == MACHINES
    members = running(stack, "etcd")
    assert [
        (own.unit.environment(own.host.text)["ETCD_NAME"], own.host.address) for own in members
    ] == MACHINES
    assert "10.0.0.2 etcd\n" in stack.hosts[1].text("/etc/hosts")
    assert decisive(stack) == []


def test_each_machines_own_project_becomes_a_host():
    for name, text in ENV.items():
        write({f"{name[5:]}/compose.yml": COMPOSE, f"{name[5:]}/p.yml": PATRONI, f"{name[5:]}/.env": text})
    stack = read_stack(["."])
    assert nodes(stack) == MACHINES
    assert decisive(stack) == []


@pytest.mark.parametrize(
    ("old", "new", "yours"),
    [
        (', "8008:8008"', "", "the service patroni does not publish its port 8008 under that number"),
        (
            "5432:5432",
            "127.0.0.1:5432:5432",
            "the service patroni does not publish its port 5432 under that number",
        ),
        ("2380:2380", "2381:2380", "the service etcd does not publish its port 2380 under that number"),
        (
            "${STORES}",
            "localhost:2379",
            "the service patroni connects to localhost, which is its own container",
        ),
    ],
)
def test_what_works_only_in_a_shared_network_is_decisive(old, new, yours):
    assert decisive(machines(old, new)) == [yours]


def test_a_containers_name_is_decisive_in_the_hosts_network():
    write({"p.yml": PATRONI, **ENV})
    compose = COMPOSE.replace("${STORES}", "etcd:2379")
    write({"compose.yml": compose})
    assert decisive(read_stack([".", *ENV])) == []
    write({"compose.yml": compose.replace('ports: ["5432:5432", "8008:8008"]', "network_mode: host")})
    assert decisive(read_stack([".", *ENV])) == ["the service patroni shares no Docker network with etcd"]


def test_the_review_counts_the_env_files_as_read():
    machines()
    review = review_of([".", *ENV])
    assert "not-reviewed" not in {item.rule for item in review.items}


def test_the_user_is_asked_which_env_files_are_machines():
    write({"compose.yml": COMPOSE, "p.yml": PATRONI, ".env.example": ENV[".env.db1"], **ENV})
    offered = []
    with asking_with(lambda _, choices: offered.extend(choices) or 0):
        assert ask_for_machine_files(find_clusters(["."]), None) == tuple(ENV)
    assert offered[0].setting == 'machine_env: [".env.db1", ".env.db2", ".env.db3"]'
    assert ask_for_machine_files(find_clusters(["."]), None) == ()


@pytest.mark.parametrize(
    ("name", "reason"), [("absent", "no such file"), ("other.env", "cannot take the place of .env")]
)
def test_an_env_file_that_cannot_take_effect_is_refused(name, reason):
    write({"compose.yml": COMPOSE, "p.yml": PATRONI, "other.env": "A=1\n"})
    with pytest.raises(ConfigError, match=reason):
        with_machine_files((".",), [name])


def test_env_files_are_not_dropped_by_a_translation():
    write({"compose.yml": COMPOSE, "p.yml": PATRONI, **ENV})
    sources = with_machine_files((".",), list(ENV))
    with pytest.raises(ConfigError, match="cannot be combined with a translation"):
        assessed_files(sources, find_clusters(sources), ImportOptions(), translate=True)


def test_two_env_files_for_the_same_address_are_refused():
    write({"compose.yml": COMPOSE, "p.yml": PATRONI, "a.env": ENV[".env.db1"], "b.env": ENV[".env.db1"]})
    with pytest.raises(ConfigError, match="an address of this machine's own"):
        read_stack([".", "a.env", "b.env"])


def test_outlast_yaml_states_the_machines():
    from outlast._internal.frontends.cli.assess.command import assess

    write({"compose.yml": COMPOSE, "p.yml": PATRONI, "outlast.yaml": "sources: [.]\nmachine_env: [absent]\n"})
    with pytest.raises(ConfigError, match=r"outlast.yaml:2: machine_env: there is no such file: .*absent"):
        CliRunner().invoke(assess, ["--review-only"], catch_exceptions=False)


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("privileged: true", []),
        ("mem_limit: 1g", []),
        ("deploy: {resources: {limits: {memory: 512M}}, restart_policy: {condition: any}}", []),
        ("deploy: {resources: {limits: {memory: 64M}}}", ["deploy.resources"]),
        ("deploy: {restart_policy: {condition: any, delay: 60s}}", ["deploy.restart_policy"]),
        ("tmpfs: [/tmp]", []),
        ("tmpfs: [/var/lib/postgresql/data]", ["tmpfs"]),
        ("sysctls: {net.ipv4.tcp_keepalive_time: 5}", ["sysctls"]),
        ("sysctls: {net.ipv4.ip_unprivileged_port_start: 0}", []),
        ("devices: [/dev/watchdog]", ["devices"]),
    ],
)
def test_an_ignored_key_is_decisive_only_if_it_reaches_the_programs(line, expected):
    assert decisive(one_machine("    command:", f"    {line}\n    command:")) == expected


@pytest.mark.parametrize(
    ("service", "is_decisive"),
    [
        ("{image: gcr.io/cadvisor/cadvisor, volumes: [/var/run/docker.sock:/var/run/docker.sock]}", False),
        ("{image: shop, volumes: [/var/run/docker.sock:/var/run/docker.sock]}", True),
        ("{image: tools, command: patronictl list}", False),
        ("{image: tools, command: patronictl edit-config -s ttl=300}", True),
        ("{image: tools, command: etcdctl auth enable}", True),
    ],
)
def test_a_service_that_is_left_out_is_decisive_only_if_it_can_change_the_cluster(service, is_decisive):
    stack = one_machine("  a:", f"  side: {service}\n  a:")
    assert decisive(stack) == ["the service side"] * is_decisive


@pytest.mark.parametrize(("step", "is_stated"), [("true", True), ("echo rule >> /etc/sudoers", False)])
def test_a_project_without_rules_for_sudo_states_that_there_are_none(step, is_stated):
    old, dockerfile = (
        "image: postgres:16-patroni\n    command: patroni",
        f"FROM postgres:16\nUSER postgres\nRUN {step}\n",
    )
    stack = one_machine(old, "build: .\n    command: patroni", Dockerfile=dockerfile)
    assert {"/etc/sudoers" in host.files for host in stack.hosts} == {is_stated}


def test_a_container_gets_its_dockerfiles_directories_and_the_labs_patroni():
    dockerfile = "FROM postgres:16\nUSER postgres\nRUN mkdir -p /srv/log && pip install patroni\n"
    old = "image: postgres:16-patroni\n    command: patroni"
    stack = one_machine(old, "build: .\n    command: python3 -m patroni", Dockerfile=dockerfile)
    start = running(stack, "patroni")[0].host.text(CONTAINER_START)
    assert " /srv/log;" in start
    assert start.endswith("exec patroni /p.yml\n")


@pytest.mark.parametrize(
    ("arguments", "created"),
    [("/srv/a /srv/b\xa0", "/srv/a /srv/b"), ("/srv/a\xa0/srv/b", "'/srv/a\xa0/srv/b'")],
)
def test_a_no_break_space_is_part_of_a_directory_unless_it_ends_the_instruction(arguments, created):
    old, dockerfile = (
        "image: postgres:16-patroni\n    command: patroni",
        f"FROM postgres:16\nUSER postgres\nRUN mkdir -p {arguments}\n",
    )
    stack = one_machine(old, "build: .\n    command: patroni", Dockerfile=dockerfile)
    assert f" {created};" in running(stack, "patroni")[0].host.text(CONTAINER_START)


@pytest.mark.parametrize(
    "command",
    ["/usr/bin/python3 /usr/local/bin/patroni", "docker-entrypoint.sh /usr/sbin/gosu postgres patroni"],
)
def test_a_wrapped_patroni_is_a_node(command):
    assert [name for name, _ in nodes(one_machine("command: patroni", f"command: {command}"))] == ["a", "b"]


@pytest.mark.parametrize(
    ("path", "in_lab"), [("/etc/users", "/etc/users"), ("/tmp/users", "/var/lib/tmp/users")]
)
def test_a_pooler_that_writes_its_password_file_keeps_the_labs_entry(path, in_lab):
    command = f"sh -c 'echo admin > {path}; echo > /etc/other; pgbouncer /b.ini'"
    service = f'  pool: {{image: pgbouncer, volumes: [./b.ini:/b.ini], command: "{command}"}}\n  a:'
    config = f"[databases]\n* = host=a\n[pgbouncer]\nlisten_addr = *\nauth_file = {path}\n"
    stack = one_machine("  a:", service, **{"b.ini": config})
    start = running(stack, "pgbouncer")[0].host.text(CONTAINER_START)
    assert f"echo admin >> {in_lab}; echo > /etc/other;" in start
    assert f"auth_file = {in_lab}\n" in running(stack, "pgbouncer")[0].host.text("/b.ini")


def test_a_comment_ends_a_supervised_command():
    (program,) = supervised_programs(
        ["[program:a]\ncommand=patroni /p.yml # main\nautorestart=true ; always\n"]
    )
    assert (program.command, program.autorestart) == ("patroni /p.yml", "true")


@pytest.mark.parametrize("line", ['autorestart="true"', "autostart=unexpected"])
def test_a_switch_that_supervisord_refuses_is_refused(line):
    with pytest.raises(ConfigError, match=f"supervisord does not start with {line} in"):
        supervised_programs([f"[program:a]\ncommand=patroni\n{line}\n"])


def test_supervisords_stand_in_runs_the_programs_with_their_variables():
    config = """\
[program:idle]
command=touch idle
autostart=false
[program:main]
command=sh -c 'echo $OWN %(ENV_OUTER)s; exec sleep 60'
environment=OWN="one two"
"""
    script = supervisor_script(supervised_programs([config]))
    environment = {"OUTER": "three", "PATH": "/usr/bin:/bin"}
    with subprocess.Popen(
        ["timeout", "20", "sh", "-c", script], stdout=subprocess.PIPE, env=environment
    ) as process:
        line = process.stdout.readline()
        process.terminate()
    assert line == b"one two three\n"
    assert not Path("idle").exists()


def test_the_answer_on_a_terminal_selects_the_env_files(monkeypatch):
    monkeypatch.delenv("CI", raising=False)
    write({"compose.yml": COMPOSE, "p.yml": PATRONI, **ENV})
    talk = Talk("assess", ".", "--dry-run", "--only", "no-such-failure")
    talk.answer("Type a number", "1")
    code = talk.end()[0]
    assert "1. each of .env.db1, .env.db2, .env.db3 is one machine" in talk.said
    assert "pass --machine-env .env.db1 --machine-env .env.db2 --machine-env .env.db3" in talk.said
    assert (code, "no-such-failure" in talk.said) == (64, True)  # only a cluster with hosts gets this far


@pytest.mark.parametrize(("policy", "is_guess"), [("unless-stopped", False), ("on-failure", True)])
def test_a_containers_start_at_boot_is_a_guess_only_without_a_policy_for_it(policy, is_guess):
    compose = ONE_MACHINE.replace("v3.5.0}", "v3.5.0, restart: always}")
    write(
        {
            "compose.yml": compose.replace("    command:", f"    restart: {policy}\n    command:"),
            "p.yml": PATRONI,
        }
    )
    spec = ClusterSpec(**describe(["."]))
    failure = next(own for own in system(spec.system).failures(spec) if own.drill.name == "primary-power-off")
    expected = ["the lab started each container again with its host, even without restart: always"]
    assert [text for text in failure.guesses if "boot" in text or "again" in text] == expected * is_guess
    assert [own.duty for own in spec.differences if own.duty] == ["rejoins"] * is_guess


def test_the_python_environment_of_a_dockerfile_is_not_a_guess():
    compose = ONE_MACHINE.replace("image: postgres:16-patroni", "build: .").replace(
        "patroni /p", "/env/bin/patroni /p"
    )
    write(
        {
            "compose.yml": compose,
            "p.yml": PATRONI,
            "Dockerfile": "FROM postgres:16\nUSER postgres\nRUN python3 -m venv /env\n",
        }
    )
    stack = read_stack(["."])
    assert [own.path for host in stack.hosts for own in supplied_directories(stack, host)] == []


def test_the_script_of_a_service_that_is_left_out_is_not_a_second_difference():
    job = "  job: {image: postgres:16-patroni, command: sh /setup.sh, volumes: [./setup.sh:/setup.sh]}\n"
    write(
        {
            "compose.yml": ONE_MACHINE + job,
            "p.yml": PATRONI,
            "setup.sh": "#!/bin/sh\npatronictl edit-config -s ttl=20\n",
        }
    )
    assert [
        own.yours for own in read_stack(["."]).differences if own.decisive and "etcd" not in own.yours
    ] == ["the service job"]


@pytest.mark.parametrize(
    "service",
    [
        "{image: alpine, volumes: ['.:/project'], command: sh /project/job.sh}",
        "{build: ., image: 'postgres:16-patroni'}",
    ],
)
def test_a_job_or_the_builder_of_an_image_is_not_a_node(service):
    dockerfile = 'FROM postgres:16\nUSER postgres\nCMD ["patroni", "/p.yml"]\n'
    compose = f"{ONE_MACHINE}  other: {service}\n"
    write({"compose.yml": compose, "p.yml": PATRONI, "job.sh": "echo patroni\n", "Dockerfile": dockerfile})
    assert [own.host.name for own in running(read_stack(["."]), "patroni")] == ["a", "b"]


def test_a_proxy_with_its_own_project_runs_once():
    proxy = (
        "services:\n  proxy:\n    image: haproxy\n    deploy: {replicas: 2}\n"
        "    volumes: [./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg]\n"
    )
    config = "listen primary\n  bind *:5000\n  server a a:5432 check\n  server b b:5432 check\n"
    write(
        {
            "db/compose.yml": ONE_MACHINE,
            "db/p.yml": PATRONI,
            "lb/compose.yml": proxy,
            "lb/haproxy.cfg": config,
        }
    )
    stack = read_stack(["."])
    assert [own.host.name for own in running(stack, "haproxy")] == ["proxy"]
    assert "proxy has 2 replicas" in [own.yours for own in stack.differences if own.decisive]


def test_a_dcs_that_starts_with_patroni_loses_its_quorum_in_a_test():
    compose = ONE_MACHINE.replace("  etcd: {image: quay.io/coreos/etcd:v3.5.0}\n", "")
    write(
        {
            "compose.yml": compose.replace("patroni /p.yml", "sh -c 'etcd & exec patroni /p.yml'"),
            "p.yml": PATRONI,
        }
    )
    spec = ClusterSpec(**describe(["."]))
    require_dcs(read_stack(["."]))
    assert "dcs-down" in [failure.drill.name for failure in system(spec.system).failures(spec)]


def test_a_pooler_beside_patroni_gets_the_labs_login():
    mounts = "[./p.yml:/p.yml, ./pgbouncer.ini:/etc/pgbouncer/pgbouncer.ini]"
    compose = ONE_MACHINE.replace("[./p.yml:/p.yml]", mounts)
    pooler = "[databases]\n* = host=127.0.0.1 dbname=shop\n[pgbouncer]\nauth_file = /etc/users.txt\n"
    write({"compose.yml": compose, "p.yml": PATRONI, "pgbouncer.ini": pooler})
    spec = ClusterSpec(**describe(["."]))
    assert (spec.database, facts_of(spec)["has_pooler_beside_patroni"]) == ("shop", True)
    assert "server_login_retry 15 s" in facts_of(spec)["outage"]
    assert "The PgBouncer beside Patroni is killed" in [
        item.what for item in system(spec.system).untested_failures(spec)
    ]
    lacking = files_lacking_workload(spec, read_stack(["."]))
    assert [(own.host.name, path) for own, path in lacking] == [
        ("a", "/etc/users.txt"),
        ("b", "/etc/users.txt"),
    ]


@pytest.mark.parametrize(
    ("tag", "is_error"), [("1.8", False), ("2.2-alpine", False), ("2.3", True), ("lts", True)]
)
def test_only_a_newer_haproxy_needs_a_last_newline(tag, is_error):
    proxy = f"  proxy: {{image: 'haproxy:{tag}', volumes: ['./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg']}}\n"
    config = "listen primary\n  bind *:5000\n  server a a:5432 check\n  server b b:5432 check"
    write({"compose.yml": ONE_MACHINE + proxy, "p.yml": PATRONI, "haproxy.cfg": config})
    assert ("haproxy-last-line" in {item.rule for item in review_files(["."])}) == is_error


def test_a_translation_points_to_docker_although_the_directory_has_manifests_too():
    node = "{image: 'ghcr.io/zalando/spilo-16:3.2-p3', environment: {SCOPE: demo, PATRONI_LOG_LEVEL: INFO}}"
    manifest = (
        "apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {name: patroni}\nspec:\n  template:\n    spec:\n"
        "      containers: [{name: db, image: patroni, env: [{name: PATRONI_SCOPE, value: demo}]}]\n"
    )
    write({"docker-compose.yml": f"services:\n  a: {node}\n  b: {node}\n", "kubernetes/db.yaml": manifest})
    assert instead_of_translating(["."], is_workable).endswith("outlast assess --compose docker-compose.yml")


def test_a_number_for_supervisord_is_not_replaced_by_its_default():
    with pytest.raises(ConfigError, match="startsecs=10s"):
        supervised_programs(["[program:patroni]\ncommand=patroni\nstartsecs=10s\n"])


def test_a_container_of_a_machine_must_return_after_a_reboot():
    write({"compose.yml": COMPOSE.replace("    restart: always\n", ""), "p.yml": PATRONI, **ENV})
    found = [own.yours for own in read_stack([".", *ENV]).differences if own.decisive]
    assert found == ["the service etcd stays down after its machine reboots"]

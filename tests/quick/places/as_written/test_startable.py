"""A lab is the cluster that the files describe, and what is sure to stop it is found without starting it."""

import pytest
from tests.quick.deployment.test_loose_files import HAPROXY, PROJECT, decisive, hosts_of, node

from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.services import running
from outlast._internal.deployment.stack.facts import host_facts, version_of
from outlast._internal.places.as_written.production.settings import server_settings
from outlast._internal.places.as_written.reading.reader import read_stack
from outlast._internal.places.as_written.software.newer_settings import (
    leave_out_foreign_parameters,
    leave_out_newer_settings,
    leave_out_old_pgpool_settings,
)
from outlast._internal.places.as_written.startup.obstacles import require_backends, require_dcs

POOL = "listen_addresses = '*'\nbackend_hostname0 = 'north'\nbackend_hostname1 = 'south'\n"
SERVERS = """\
services:
  north: {image: "postgres:14", command: postgres -c fsync=off}
  south: {image: "postgres:14"}
  pool: {image: pgpool, volumes: [./pgpool.conf:/etc/pgpool.conf]}
"""


@pytest.fixture
def read(tmp_path):
    def write_and_read(files):
        for name, text in files.items():
            (tmp_path / name).write_text(text)
        return read_stack([str(tmp_path)])

    return write_and_read


@pytest.mark.parametrize("network", ["network_mode: host", "ports: ['5432:5432']"])
def test_a_project_that_each_machine_runs_has_a_node_for_each(read, network):
    compose = f"services:\n  db: {{image: x/patroni, command: patroni /p.yml, volumes: [./p.yml:/p.yml], {network}}}\n"
    stack = read({"compose.yml": compose, "p.yml": node(), "haproxy.cfg": HAPROXY})
    assert hosts_of(stack, "patroni") == ["192.0.2.1", "192.0.2.7"]
    assert hosts_of(stack, "etcd") == ["192.0.2.20"]


def test_the_name_of_an_omitted_service_resolves_to_no_host(read):
    stack = read(PROJECT)
    assert stack.names["app"].startswith("203.0.113.")
    assert stack.names["app"] not in [host.address for host in stack.hosts]


def test_a_file_that_passes_through_envsubst_gets_each_containers_values(read):
    dockerfile = "FROM postgres:16\nCMD envsubst < /etc/p.yml > /tmp/p.yml && patroni /tmp/p.yml\n"
    stack = read(
        PROJECT | {"Dockerfile": dockerfile, "p.yml": PROJECT["p.yml"].replace("dba", "m-${HOSTNAME}")}
    )
    assert [host_facts(service.host)["member"] for service in running(stack, "patroni")] == ["m-a", "m-b"]


def test_the_servers_of_a_pgpool_project_become_its_nodes(read):
    stack = read({"compose.yml": SERVERS, "pgpool.conf": POOL})
    assert [service.host.name for service in running(stack, "postgres")] == ["north", "south"]
    assert (version_of(stack), [name for name, _, _ in decisive(stack)]) == (14, ["compose.yml"])
    assert "fsync = " in stack.hosts[0].text("/var/lib/postgresql/14/main/postgresql.auto.conf")


@pytest.mark.parametrize(
    ("new", "reason"),
    [
        ("west: {", "its servers are north, west"),
        ("south: {command: postgres -c synchronous_standby_names=x, ", "decide how it replicates"),
    ],
)
def test_nodes_and_replication_that_the_project_contradicts_are_refused(read, new, reason):
    with pytest.raises(ConfigError, match=reason):
        read({"compose.yml": SERVERS.replace("south: {", new), "pgpool.conf": POOL})


def test_a_dcs_without_a_host_is_refused(read):
    require_dcs(read(PROJECT))
    with pytest.raises(ConfigError, match=r"p.yml:3: Patroni on a needs etcd at store,"):
        require_dcs(read(PROJECT | {"p.yml": PROJECT["p.yml"].replace("host: etcd", "host: store")}))


def test_a_pooler_without_a_server_is_refused_only_if_clients_use_it(read):
    pooler = "[databases]\n* = host=192.0.2.77\n[pgbouncer]\nlisten_addr = *\n"
    stack = read({"p.yml": node(), "pgbouncer.ini": pooler})
    require_backends(stack, "host=db1 port=5432")
    with pytest.raises(ConfigError, match=r"sends the clients to 192\.0\.2\.77"):
        require_backends(stack, "host=pgbouncer1 port=6432")


def test_an_overridden_library_is_not_needed(read):
    seed = "bootstrap: {dcs: {postgresql: {parameters: {shared_preload_libraries: gone}}}}\n"
    stack = read({"p.yml": node(f"  parameters: {{shared_preload_libraries: kept}}\n{seed}")})
    assert {setting.text for setting in server_settings(stack, "shared_preload_libraries")} == {"kept"}


def test_without_a_stated_version_a_recent_setting_is_left_out_but_a_typo_stays(read, tmp_path):
    pooler = "[databases]\n* = host=192.0.2.1\n[pgbouncer]\ncancel_wait_timeout = 5\nlog_conections = 1\n"
    (service,) = running(read({"p.yml": node(), "pgbouncer.ini": pooler}), "pgbouncer")
    (binary := tmp_path / "old").touch()
    assert [gap.yours for gap in leave_out_newer_settings(service, binary, "")] == ["cancel_wait_timeout"]
    assert "log_conections" in service.host.text(service.config)


def test_only_the_parameters_that_your_postgresql_accepts_are_left_out(read):
    conf = "data_directory = '/var/lib/postgresql/14/main'\nstats_temp_directory = '/tmp'\nwal_keep_segments = 9\n"
    stack = read({"pgpool.conf": POOL, "postgresql.conf": conf})
    assert {gap.yours for gap in leave_out_foreign_parameters(stack, 15)} == {"stats_temp_directory"}


def test_a_proxy_in_http_mode_is_refused(read):
    stack = read({"p.yml": node(), "haproxy.cfg": f"defaults\n  mode http\n{HAPROXY}"})
    with pytest.raises(ConfigError, match="port 5000 is in HTTP mode"):
        require_backends(stack, "host=haproxy1 port=5000")


@pytest.mark.parametrize(("switch", "names"), [("off", ["wd_port"]), ("on", [])])
def test_the_port_of_an_old_watchdog_is_left_out_only_if_that_is_off(read, switch, names):
    (service,) = running(read({"pgpool.conf": f"{POOL}use_watchdog = {switch}\nwd_port = 9000\n"}), "pgpool")
    assert [gap.yours for gap in leave_out_old_pgpool_settings(service, "")] == names

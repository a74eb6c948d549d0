"""A translation has the nodes, the settings and the failover that the files give, and no others."""

import pytest
from tests.quick.translate.test_compose_clusters import PATRONI_YML, names, pair, project
from tests.quick.translate.test_importers import Machine
from tests.quick.translate.test_partial_files import REPMGR_CONF, read

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.lab_differences import described
from outlast._internal.review.next_steps import naming_next_steps
from outlast._internal.translate import assessed_cluster
from outlast._internal.translate.evidence import ImportOptions

NODE = "  db: {image: patroni, ports: ['5433:5432'], volumes: [./p.yml:/etc/patroni.yml]}\n"
PROXY = "  lb: {image: haproxy, volumes: [./h.cfg:/etc/haproxy.cfg]}\n"


@pytest.fixture
def assessed(tmp_path, monkeypatch):
    monkeypatch.setattr(assessed_cluster, "ThisMachine", Machine)

    def translate(*files, **options):
        paths = [str(tmp_path / file) for file in files]
        with naming_next_steps(paths, is_translating=True):
            return assessed_cluster.translated_cluster(paths, (), None, ImportOptions(**options)).spec

    return translate


def listing(*hosts):
    servers = "".join(f" server {host.split('.')[0]} {host}:5432 check port 8008\n" for host in hosts)
    return {"p.yml": PATRONI_YML, "h.cfg": f"listen pg\n bind *:5000\n option httpchk /primary\n{servers}"}


def printed(found):
    return "\n".join(described(found.spec.differences))


@pytest.mark.parametrize("first", ["east", "db"])
def test_a_project_for_each_host_has_the_nodes_that_its_proxy_lists(tmp_path, first):
    found = project(tmp_path, NODE + PROXY, listing(f"{first}.example", "west.example"))
    assert (names(found), found.spec.sync) == ([first, "west"], "on")
    assert "assumed to run this project" in printed(found) and "does not list" not in printed(found)


def test_unrelated_servers_behind_the_proxy_do_not_make_a_cluster(tmp_path, assessed):
    found = project(tmp_path, NODE + PROXY + pair("{image: 'postgres:16'}"), listing("db1", "db2"))
    assert names(found) == ["db"]
    with pytest.raises(ConfigError, match="no replication is configured for db1 and db2"):
        assessed("c.yml")


def test_a_template_is_refused_only_if_nothing_can_render_it(tmp_path, assessed):
    files = {"Dockerfile": "FROM debian\nCOPY p.yml /\n", "p.yml": "name: {{ NAME }}\n" + PATRONI_YML}
    assert not project(tmp_path, pair("{build: ., command: 'render; patroni /p.yml'}"), files).start_error
    project(tmp_path, pair("{build: ., command: patroni /p.yml}"), files)
    with pytest.raises(ConfigError, match=r"p\.yml:1: .*nothing in the project renders"):
        assessed("c.yml")


def test_a_template_beside_the_nodes_files_is_not_a_node(tmp_path):
    files = {"a.conf": REPMGR_CONF.replace("db1", "[name]"), "b.conf": REPMGR_CONF}
    assert names(read(tmp_path, files | {"c.conf": REPMGR_CONF.replace("1", "2")})) == ["db1", "db2"]


@pytest.mark.parametrize(("target", "sync"), [("/etc/patroni.yml", "off"), ("/run/postgres.yml", "on")])
def test_spilo_reads_only_its_own_file(tmp_path, target, sync):
    node = f"{{image: ghcr.io/zalando/spilo-16, volumes: [./p.yml:{target}]}}"
    assert project(tmp_path, pair(node), {"p.yml": PATRONI_YML}).spec.sync == sync


@pytest.mark.parametrize(("variable", "is_local"), [("TZ", True), ("PATRONI_RESTAPI_CONNECT_ADDRESS", False)])
def test_a_variable_overrides_the_advertised_address(tmp_path, variable, is_local):
    node = NODE.replace("ports", f"environment: ['{variable}=db:8008'], ports")
    text = "scope: s\nrestapi: {listen: '0.0.0.0:8008', connect_address: '127.0.0.1:8008'}\n"
    assert ("advertises 127.0.0.1" in printed(project(tmp_path, node, {"p.yml": text}))) == is_local


def test_an_assessment_gives_pgpool_a_failover_command_only_for_a_reason(tmp_path, assessed, monkeypatch):
    monkeypatch.setattr(assessed_cluster, "checked", lambda imported, _: imported)  # needs Pgpool-II
    (tmp_path / "pgpool.conf").write_text("backend_hostname0 = 'a'\nbackend_hostname1 = 'b'\n")
    (tmp_path / "postgresql.conf").write_text("shared_preload_libraries = 'repmgr'\n")
    assert assessed("pgpool.conf").pgpool["failover_command"] == "/bin/true"
    assert "failover_command" not in assessed("pgpool.conf", system="pgpool").pgpool
    assert "failover_command" not in assessed("pgpool.conf", "postgresql.conf").pgpool


def test_unused_variables_share_a_line_and_keep_their_entries(tmp_path):
    found = project(tmp_path, pair("{image: patroni, environment: [RACK=1, PATH=/bin, TIER=2]}"))
    why = "the lab does not use this variable"
    assert f": RACK, TIER: {why}" in printed(found) and printed(found).count(why) == 1
    assert sum(entry.decisive and entry.lab == why for entry in found.spec.differences) == 4


@pytest.mark.parametrize(("command", "matters"), [("sleep infinity", False), ("sleep 9; psql -f x", True)])
def test_a_client_is_decisive_only_if_it_may_change_the_cluster(tmp_path, command, matters):
    client = f"  client: {{image: 'postgres:16', command: {command}}}\n"
    assert ("services.client" in printed(project(tmp_path, pair("{image: patroni}") + client))) == matters

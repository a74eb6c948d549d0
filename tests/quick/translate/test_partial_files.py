"""Configuration that is spread over several files and variables, of which some may be missing."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.quick.translate.test_compose_clusters import (
    PATRONI_YML,
    PRIMARY,
    STANDBY,
    names,
    pair,
    project,
    warnings,
)
from tests.quick.translate.test_importers import Machine
from tests.quick.translate.test_inventories import INVENTORY

from outlast._internal.translate.importing import Imported, import_files
from outlast._internal.translate.other_files import find_files

OWN_IMAGE = (
    "  one: {image: acme/store}\n"
    "  two: {image: acme/store, environment: [PG_REPLICATION_MODE=replica, PG_REPLICATION_HOST=one]}\n"
)
PGPOOL = (
    "  pool:\n    image: bitnami/pgpool\n    volumes: [./more.conf:/more.conf]\n    environment:\n"
    "      PGPOOL_BACKEND_NODES: 0:one:5432,1:two:5432\n      PGPOOL_USER_CONF_FILE: /more.conf\n"
    "      PGPOOL_HEALTH_CHECK_TIMEOUT: 8\n"
)
REPMGR_CONF = "node_id=1\nnode_name=db1\nconninfo='host=db1'\nfailover=automatic\n"
BACKEND = "backend db\n option httpchk\n server a a:5432 check port 9201\n server b b:5432 check port 9201\n"


def read(folder: Path, files: dict[str, str]) -> Imported:
    for name, text in files.items():
        (folder / name).write_text(text)
    return import_files([str(folder / name) for name in files], Machine())


def basis(found: Imported, fact: str) -> str:
    return str(found.fact(fact).evidence.basis)


def test_replication_variables_make_servers_of_any_image(tmp_path: Path) -> None:
    found = project(tmp_path, OWN_IMAGE + "  web: {image: acme/store}\n")
    assert (names(found), found.spec.primary().name, basis(found, "manager")) == (
        ["one", "two"],
        "one",
        "assumed",
    )


def test_servers_that_use_a_store_have_an_unknown_manager(tmp_path: Path) -> None:
    services = OWN_IMAGE.replace("=one]", "=one, STORE=kv:2379]") + "  kv: {image: bitnami/etcd}\n"
    assert "the cluster manager is unknown" in warnings(project(tmp_path, services))


def test_a_missing_patroni_yml_still_shows_the_manager(tmp_path: Path) -> None:
    found = project(tmp_path, pair("{build: ./db, volumes: [./patroni.yml:/etc/patroni.yml]}"))
    assert (found.spec.system, names(found), basis(found, "sync")) == ("patroni", ["db1", "db2"], "unknown")


def test_a_left_out_container_with_a_node_s_variables_is_reported(tmp_path: Path) -> None:
    spare = "  spare: {image: 'postgres:16', environment: [PATRONI_NAME=spare]}\n"
    services = pair("{image: patroni, volumes: [./p.yml:/etc/patroni.yml]}") + spare
    assert "spare was not imported" in warnings(project(tmp_path, services, {"p.yml": PATRONI_YML}))


def test_pgpool_s_added_file_overrides_its_variables_and_keeps_the_image_s_defaults(tmp_path: Path) -> None:
    more = "health_check_timeout = 4\nfailover_command = '/promote.sh'\n"
    found = project(tmp_path, PRIMARY + STANDBY + PGPOOL, {"more.conf": more})
    assert "health_check_period 30 s, health_check_timeout 4 s" in found.fact("timing").value
    assert warnings(found) == ""


def test_a_proxy_s_missing_file_is_reported_despite_its_variables(tmp_path: Path) -> None:
    assert "more.conf is missing" in warnings(project(tmp_path, PRIMARY + STANDBY + PGPOOL))


@pytest.mark.parametrize("step", [1, -1])
def test_one_node_s_bootstrap_section_holds_for_all(tmp_path: Path, step: int) -> None:
    files = [("a.yml", "scope: s\nname: a\nbootstrap: {dcs: {ttl: 40}}\n"), ("b.yml", "scope: s\nname: b\n")]
    found = read(tmp_path, dict(files[::step]))
    assert (basis(found, "sync"), warnings(found)) == ("assumed", "")


@pytest.mark.parametrize(("line", "expected"), [("", "assumed"), ("include_dir = 'conf.d'\n", "unknown")])
def test_postgresql_conf_settles_repmgr_s_mode_unless_an_include_is_missing(
    tmp_path: Path, line: str, expected: str
) -> None:
    files = {"repmgr.conf": REPMGR_CONF, "postgresql.conf": f"wal_level = replica\n{line}"}
    assert basis(read(tmp_path, files), "sync") == expected
    mounts = "./repmgr.conf:/etc/repmgr.conf, ./postgresql.conf:/var/lib/postgresql/data/postgresql.conf"
    found = project(tmp_path, pair(f"{{image: 'postgres:16', volumes: [{mounts}]}}"))
    assert (found.spec.system, basis(found, "sync")) == ("repmgr", expected)


def test_haproxy_s_files_add_up(tmp_path: Path) -> None:
    files = {
        "base.cfg": "global\n maxconn 70\ndefaults\n timeout connect 7s\n",
        "cache.cfg": "backend cache\n server r r:6379 check\n",
        "db.cfg": BACKEND,
    }
    found = read(tmp_path, files)
    assert (names(found), found.spec.haproxy.maxconn, found.spec.haproxy.timeout_connect) == (
        ["a", "b"],
        70,
        "7s",
    )


def test_an_unknown_agent_behind_haproxy_leaves_the_manager_to_other_files(tmp_path: Path) -> None:
    assert "the cluster manager is unknown" in warnings(read(tmp_path, {"haproxy.cfg": BACKEND}))
    found = read(
        tmp_path, {"haproxy.cfg": BACKEND, "postgresql.conf": "shared_preload_libraries = 'repmgr'\n"}
    )
    assert (found.spec.system, basis(found, "manager")) == ("repmgr", "assumed")


@pytest.mark.parametrize("is_named", [True, False])
@pytest.mark.parametrize(("name", "matters"), [("shared_buffers", False), ("wal_sender_timeout", True)])
def test_a_computed_parameter_is_reported_only_if_it_may_change_a_failover(
    tmp_path: Path, name: str, matters: bool, is_named: bool
) -> None:
    variables = tmp_path / "vars" / "main.yml"
    variables.parent.mkdir()
    variables.write_text(
        f"patroni_ttl: 30\npostgresql_parameters:\n  - {{option: {name}, value: '{{{{ n * 2 }}}}'}}\n"
    )
    (tmp_path / "inventory").write_text(INVENTORY)
    found = import_files([str(tmp_path / "inventory"), *[str(variables)] * is_named], Machine())
    assert ("unrendered template" in warnings(found)) == matters


@pytest.mark.parametrize("has_script", [True, False])
def test_a_command_that_only_holds_an_entrypoint_s_arguments_is_read(
    tmp_path: Path, has_script: bool
) -> None:
    node = "{build: ., command: [coordinator, --run, --candidate-priority=20, '--monitor=postgres://autoctl_node@eye/db']}"
    services = "  eye: {build: ., command: [monitor, --run]}\n" + pair(node)
    files = {
        "Dockerfile": 'FROM debian\nCOPY go.sh /\nENTRYPOINT ["/go.sh"]\n',
        "go.sh": 'set -e\nexec pg_autoctl create "$@"\n',
    }
    found = project(tmp_path, services, files if has_script else {})
    assert (found.spec.system, names(found), found.spec.sync) == ("pg_auto_failover", ["db1", "db2"], "on")
    assert (found.spec.nodes[1].priority, bool(found.warnings)) == (20, not has_script)


def test_the_version_is_read_from_a_package_that_a_build_argument_names(tmp_path: Path) -> None:
    dockerfile = (
        "FROM debian\nARG RELEASE=16\nRUN apt-get install postgresql-${RELEASE}\nCMD patroni /p.yml\n"
    )
    found = project(tmp_path, pair("{build: .}"), {"Dockerfile": dockerfile})
    assert (found.spec.version, basis(found, "version")) == (16, "read")


def test_the_version_is_read_from_pgpool_s_data_directory(tmp_path: Path) -> None:
    text = "backend_hostname0 = 'a'\nbackend_data_directory0 = '/var/lib/postgresql/16/main'\n"
    assert read(tmp_path, {"pgpool.conf": text}).spec.version == 16


@pytest.mark.parametrize(
    ("variable", "command"), [("TZ", "/bin/true"), ("PGPOOL_PARAMS_FAILOVER_COMMAND", None)]
)
def test_the_lab_promotes_only_if_the_project_may(variable: str, command: str | None, tmp_path: Path) -> None:
    pool = f"  pool: {{image: pgpool/pgpool, environment: [{variable}=x], volumes: [./p.conf:/etc/pgpool.conf]}}\n"
    found = project(tmp_path, PRIMARY + STANDBY + pool, {"p.conf": "sr_check_period = 1\n"})
    assert found.spec.pgpool.get("failover_command") == command


def test_a_prebuilt_image_is_assumed_to_contain_the_file_beside_it(tmp_path: Path) -> None:
    text = "scope: s\nbootstrap: {dcs: {synchronous_mode: true}}\n"
    found = project(tmp_path, pair("{image: my-patroni}"), {"patroni.yml": text})
    assert found.spec.sync == "on" and "assumed to contain" in warnings(found)


def test_a_generated_entry_point_starts_a_node(tmp_path: Path) -> None:
    image = 'FROM postgres:16\nRUN pip install patroni\nCMD ["/docker-entrypoint.sh"]\n'
    services = pair("{build: ., volumes: ['data:/var/lib/postgresql/data']}")
    assert names(project(tmp_path, services, {"Dockerfile": image})) == ["db1", "db2"]


def test_a_file_with_a_placeholder_for_its_address_is_not_another_node(tmp_path: Path) -> None:
    pattern = "scope: s\nname: dbX\npostgresql: {connect_address: '<address>:5432'}\n"
    proxy = "listen pg\n  server a 10.0.0.1:5432\n  server b 10.0.0.2:5432\n"
    assert names(read(tmp_path, {"patroni.yml": pattern, "haproxy.cfg": proxy})) == ["a", "b"]


def test_notes_that_quote_a_setting_are_not_imported(tmp_path: Path) -> None:
    (tmp_path / "server.conf_db1").write_text("wal_level = replica\n")
    (tmp_path / "steps.txt").write_text("1) Set this:\nwal_level = replica\n")
    assert find_files([str(tmp_path)]).read == [str(tmp_path / "server.conf_db1")]

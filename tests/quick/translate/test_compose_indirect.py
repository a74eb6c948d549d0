"""Compose projects that reach their servers, or set their mode, through a proxy, a script or a template."""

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

from outlast._internal.base.errors import ConfigError
from outlast._internal.translate.importing import Imported, import_files

PROXY = "  gate: {image: nginx, volumes: [./gate.conf:/etc/nginx/nginx.conf]}\n"
PROXIED = STANDBY.replace("-h one", "-h gate") + STANDBY.replace("-h one", "-h gate").replace("two", "three")
TOOL = "  tool: {image: acme/tool, volumes: [./work:/work]}\n"


def primary(found: Imported) -> str:
    return next(node.name for node in found.spec.nodes if node.role == "primary")


def test_standbys_that_follow_a_proxy_get_the_primary_behind_it(tmp_path: Path) -> None:
    found = project(tmp_path, PROXIED + PRIMARY + PROXY, {"gate.conf": "proxy_pass one:5432;"})
    assert (sorted(names(found)), primary(found)) == (["one", "three", "two"], "one")
    assert "replicate through gate" in warnings(found)


def test_a_proxy_that_leads_out_of_the_project_is_reported(tmp_path: Path) -> None:
    found = project(tmp_path, PROXIED + PROXY, {"gate.conf": "proxy_pass far.example:5432;"})
    assert "standby of a server outside this project" in warnings(found)


def test_a_host_that_a_script_assigns_in_a_branch_is_followed(tmp_path: Path) -> None:
    script = (
        'if [ -n "$2" ]; then\nUP=$2\nelse\nUP=one\nfi\npg_basebackup -h ${UP} -D $PGDATA\nexec postgres\n'
    )
    second = "  two: {image: 'postgres:16', entrypoint: /go.sh, volumes: [./go.sh:/go.sh]}\n"
    found = project(tmp_path, second + PRIMARY, {"go.sh": script})
    assert (sorted(names(found)), primary(found)) == (["one", "two"], "one")


@pytest.mark.parametrize(
    ("text", "may_set"),
    [
        ("- postgresql_set:\n    name: synchronous_standby_names\n    value: '*'", True),
        ("run: ALTER SYSTEM SET synchronous_standby_names TO '\"two\"'", True),
        ("run: ALTER SYSTEM SET synchronous_standby_names = ''", False),
        ("run: SHOW synchronous_standby_names", False),
        ("run: SELECT setting FROM pg_settings WHERE name = 'synchronous_standby_names'", False),
        ("# synchronous_standby_names = '*'", False),
    ],
)
def test_a_synchronous_setting_in_another_container_makes_the_mode_unknown(
    tmp_path: Path, text: str, may_set: bool
) -> None:
    found = project(tmp_path, PRIMARY + STANDBY + TOOL, {"work/play.yml": text})
    assert ("tool may set synchronous_standby_names" in warnings(found)) is may_set
    assert ("synchronous mode is unknown" in warnings(found)) is may_set


@pytest.mark.parametrize(
    "variables",
    [
        "PGPOOL_BACKEND_NODES: '0:east:5432:1,1:west', PGPOOL_HEALTH_CHECK_PERIOD: 7",
        "PGPOOL_PARAMS_BACKEND_HOSTNAME0: east, PGPOOL_PARAMS_BACKEND_HOSTNAME1: west, "
        "PGPOOL_PARAMS_HEALTH_CHECK_PERIOD: 7",
    ],
)
def test_backends_outside_the_project_are_the_nodes(tmp_path: Path, variables: str) -> None:
    found = project(tmp_path, f"  pool: {{image: acme/pgpool, environment: {{{variables}}}}}\n")
    assert (found.spec.system, names(found)) == ("pgpool", ["east", "west"])
    timeout = 10 if "BACKEND_NODES" in variables else 20
    assert f"health_check_period 7 s, health_check_timeout {timeout} s" in str(found.facts)
    assert "synchronous mode is unknown" in warnings(found)


@pytest.mark.parametrize("mark", ["%%%", "%", "@", "@@"])
def test_a_marked_name_is_a_template_and_a_mounted_one_gives_its_other_settings(
    tmp_path: Path, mark: str
) -> None:
    files = {"p.yml": f"{PATRONI_YML}restapi:\n  listen: {mark}HostIP{mark}:8008\n"}
    found = project(tmp_path, pair("{image: patroni, volumes: [./p.yml:/etc/patroni.yml]}"), files)
    assert found.spec.sync == "on"
    with pytest.raises(ConfigError, match=f"p.yml:8: {mark}…{mark} is an unrendered template"):
        import_files([str(tmp_path / "p.yml")], Machine())


def test_a_plain_stateful_set_is_refused_as_one(tmp_path: Path) -> None:
    (tmp_path / "k.yml").write_text("kind: Service\n---\nkind: StatefulSet\nspec: {replicas: 3}\n")
    with pytest.raises(ConfigError, match=r"k\.yml:3: cannot import a plain Kubernetes StatefulSet"):
        import_files([str(tmp_path / "k.yml")], Machine())


def test_a_terraform_template_is_named_as_one(tmp_path: Path) -> None:
    (tmp_path / "p.yml").write_text(f"{PATRONI_YML}%{{ if strict ~}}\n")
    with pytest.raises(ConfigError, match=r"p\.yml:7: .*is an unrendered template"):
        import_files([str(tmp_path / "p.yml")], Machine())


def test_etcd_inside_each_node_gives_a_member_for_each(tmp_path: Path) -> None:
    service = "{image: acme/db, command: 'etcd & patroni /p.yml', volumes: [./p.yml:/p.yml]}"
    found = project(tmp_path, f"{pair(service)}  db3: {service}\n", {"p.yml": PATRONI_YML})
    assert "with 3 etcd" in str(found.facts)
    assert "also run etcd" in warnings(found)


def test_a_file_of_format_1_is_read_with_its_links_and_its_override(tmp_path: Path) -> None:
    files = {
        "docker-compose.yml": "two:\n  build: .\n  dockerfile: Own\n  links: ['one:source']\n"
        "  environment: [REPLICATE_FROM=source]\none:\n  image: postgres:16\n",
        "docker-compose.override.yml": "one:\n  command: postgres -c synchronous_standby_names=two\n",
        "Own": "FROM postgres:16\n",
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    found = import_files([str(tmp_path / "docker-compose.yml")], Machine())
    assert (names(found), primary(found), found.spec.sync) == (["two", "one"], "one", "strict")
    assert "outside" not in warnings(found)


def test_a_command_that_clones_a_server_outranks_the_names(tmp_path: Path) -> None:
    follower = STANDBY.replace("two: {", "main: {depends_on: [replica], ").replace("-h one", "-h replica")
    found = project(tmp_path, PRIMARY.replace("one", "replica") + follower)
    assert (primary(found), found.fact("roles").evidence.basis, warnings(found)) == ("replica", "read", "")


def test_a_missing_dockerfile_may_hide_a_manager(tmp_path: Path) -> None:
    server = "{build: ., volumes: ['data:/var/lib/postgresql/data']}"
    found = project(tmp_path, f"  pg-primary: {server}\n  pg-standby: {server}\n")
    assert "the cluster manager is unknown" in warnings(found)


def test_a_lone_server_gets_a_warning(tmp_path: Path) -> None:
    assert "has one server" in warnings(project(tmp_path, PRIMARY))


def test_the_version_may_follow_a_distribution_in_the_tag(tmp_path: Path) -> None:
    assert project(tmp_path, "  db: {image: 'crunchydata/crunchy-postgres:ubi8-15.2-0'}\n").spec.version == 15

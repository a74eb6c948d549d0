"""An export holds each setting of a cluster file, reports it as not exported, or refuses it."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from program import outlast_in_process
from ruamel.yaml import YAML

from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.lab.clusters.exports import config_files, config_omissions
from outlast._internal.monitoring.compose_export.project import (
    ExportedProject,
    exportable_systems,
    project_of,
)

HERE = Path("project")
CHANGES = (
    *(
        "sync=off",
        "profile=fast",
        "fsync=off",
        "checksums=off",
        "database=shop",
        "user=clerk",
        "dataset=shop",
    ),
    *("network=other", "runtime=docker", "hostnames=dns", "production_version='15.4'", "environment={A: b}"),
    *("zones={a: [n1], b: [n2]}", "container_names={n1: first}", "ports={n1: 15432}", "etcd=embedded"),
    *("postgresql.parameters={logical_decoding_work_mem: 1MB}", "postgresql.parameters={log_filename: x}"),
    *("postgresql.pg_hba=[host all all 10.0.0.0/8 md5]", "patroni={ttl: 50}", "pgpool={auto_failback: off}"),
    *("pgpool={pid_file_name: /tmp/x}", "pg_auto_failover={network_partition_timeout: 7}", "sync_standbys=2"),
    *("nodes=[n1, n2, n3, {name: n4, priority: 7}]", "nodes=[n1, n2, n3, {name: n4, role: read-only}]"),
    *("nodes=[n1, n2, n3, {name: n4, role: primary}]", "haproxy={fall: 9}", "pgbouncer={pool_mode: session}"),
)


def project(cluster: str, *settings: str) -> ExportedProject:
    return project_of(load_cluster(cluster, settings), HERE)


def services(exported: ExportedProject) -> Any:
    return YAML(typ="safe").load(exported.files["docker-compose.yml"])["services"]


def as_compose(spec: ClusterSpec) -> tuple[dict[str, str], dict[str, str]]:
    exported = project_of(spec, HERE)
    return exported.files | {".env": ""}, exported.not_exported


@pytest.mark.parametrize(
    ("system", "command"),
    [*((system, "compose") for system in exportable_systems()), ("patroni", "config"), ("pgpool", "config")],
)
def test_every_setting_changes_the_files_or_is_reported(system: str, command: str) -> None:
    export = as_compose if command == "compose" else lambda spec: (config_files(spec), config_omissions(spec))
    monitor = ["services=[]", "dataset=null"] if system == "pg_auto_failover" else []
    base = ["nodes=[n1, n2, n3, n4]", "ports={}", "sync=quorum", *monitor]
    before, tried = export(load_cluster(system, base))[0], 0
    for change in CHANGES:
        try:
            spec = load_cluster(system, [*base, change])
        except ConfigError:
            continue  # a setting of another system
        tried += 1
        files, omitted = export(spec)
        key = change.partition("=")[0].partition(".")[0]
        is_default = (command, system, change) == ("config", "pgpool", "sync=off")
        assert files != before or is_default or any(name.startswith(key) for name in omitted), change
    assert tried >= 20


def test_an_ordinary_cluster_has_nothing_to_report() -> None:
    assert project("six-node").not_exported == {}
    assert config_omissions(load_cluster("patroni")) == {}


def test_the_command_reports_what_it_left_out(tmp_path: Path) -> None:
    done = outlast_in_process(
        "export", "compose", "patroni", "--set=dataset=shop", "-o", str(tmp_path), "--json"
    )
    assert done.json["not_exported"] == {"dataset": "no data is exported"}
    assert "not exported: dataset" in done.err


@pytest.mark.parametrize(
    "setting", ["sync=quorum", "nodes=[a, {name: b, priority: 5}]", "patroni={member_slots_ttl: 60}"]
)
def test_a_newer_patroni_is_installed_for_what_debian_s_would_ignore(setting: str) -> None:
    assert "'patroni[etcd3]==5." in project("patroni", setting).files["Dockerfile"]
    assert "pip" not in project("patroni").files["Dockerfile"]


def test_each_project_has_an_image_of_its_own() -> None:
    spec = load_cluster("patroni")
    projects = [project_of(spec, HERE), project_of(spec, Path("other")), project("patroni", "sync=quorum")]
    images = [{service["image"] for service in services(one).values()} for one in projects]
    assert [len(names) for names in images] == [1, 1, 1]
    assert len(set.union(*images)) == 3


def test_compose_interpolates_passwords_and_none_of_the_user_s_text() -> None:
    exported = project("streaming", "environment={NOTE: 'a $E1 b', TIME: '1:30'}")
    environment = services(exported)["pg-node-1"]["environment"]
    assert (environment["NOTE"], environment["APP_PASSWORD"]) == ("a $$E1 b", "${APP_PASSWORD}")
    assert "TIME: '1:30'" in exported.files["docker-compose.yml"], "YAML 1.1 reads it as 90"


def test_a_variable_that_the_project_needs_is_refused() -> None:
    with pytest.raises(UnavailableError, match=r"environment\.PGDATA"):
        project("streaming", "environment={PGDATA: /x}")


def test_commits_wait_for_the_stated_number_of_standbys_but_no_read_only_one() -> None:
    exported = project(
        "streaming", "nodes=[a, b, c, {name: d, role: read-only}]", "sync=strict", "sync_standbys=2"
    )
    assert """synchronous_standby_names = 'FIRST 2 ("b", "c", "a")'""" in exported.files["config/server.conf"]


def test_pgpool_s_failover_command_has_the_priorities() -> None:
    ranks = "nodes=[a, {name: b, priority: 90}, {name: c, role: read-only}]"
    files = config_files(load_cluster("pgpool", [ranks]))
    assert "pg_promote()" in files["failover.sh"]
    for text in (files["pgpool.conf"], project("pgpool", ranks).files["config/pgpool.conf"]):
        assert "failover.sh %d %P a=1 b=90 c=0'" in text


def test_initdb_gets_no_option_that_its_version_lacks() -> None:
    assert "checksums" not in project("patroni", "checksums=off").files["config/pg-node-1.patroni.yml"]

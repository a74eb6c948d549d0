"""Exported files match the lab's configuration, hold no password, and import as the same cluster."""

from __future__ import annotations

from importlib import import_module
from pathlib import Path

import pytest

from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.clusters.exports import config_files
from outlast._internal.lab.interfaces.base import Role
from outlast._internal.postgres.routes.haproxy import config_text
from outlast._internal.postgres.routes.pgbouncer import pgbouncer_config
from outlast._internal.postgres.servers.settings import hba_lines, server_parameters
from outlast._internal.systems.patroni import settings as patroni
from outlast._internal.systems.pgpool import settings as pgpool
from outlast._internal.translate.importing import import_files
from outlast._internal.translate.this_machine import ThisMachine

BALANCED = "services=[{name: haproxy, kind: haproxy}, {name: pgbouncer, kind: pgbouncer}]"
CLUSTERS = {
    "plain": load_cluster("patroni"),
    "three-dcs": load_cluster("patroni-3dcs", ["ports={}", "profile=fast"]),
    "tuned": load_cluster(
        "patroni",
        [
            BALANCED,
            "sync=strict",
            "watchdog=on",
            "checksums=off",
            "version=18",
            "name=tuned",
            "patroni={ttl: 40, failsafe_mode: true}",
            "postgresql.parameters={work_mem: 8MB, jit: off}",
            "postgresql.pg_hba=[host all all 10.0.0.0/8 md5]",
            "haproxy={inter: 3s, fall: 3, rise: 2, shutdown_sessions: off, balance: leastconn, server_maxconn: 50}",
            "pgbouncer={default_pool_size: 7, pool_mode: session}",
        ],
    ),
    "tags": load_cluster(
        "patroni", ["nodes=[a, {name: b, priority: 50}, {name: c, tags: {replicatefrom: b}}]", "sync=quorum"]
    ),
}


def again(spec: ClusterSpec, folder: Path) -> ClusterSpec:
    """Write a cluster's files and import them."""
    for name, text in config_files(spec).items():
        (folder / name).write_text(text)
    return import_files([str(folder / name) for name in config_files(spec)], ThisMachine()).spec


@pytest.mark.parametrize("name", CLUSTERS)
def test_what_is_exported_comes_back_as_the_same_cluster(name: str, tmp_path: Path) -> None:
    spec = CLUSTERS[name]
    found = again(spec, tmp_path)
    assert (found.name, found.system, found.sync) == (spec.name, spec.system, spec.sync)
    assert (found.watchdog, found.checksums, found.version) == (spec.watchdog, spec.checksums, spec.version)
    for ours, theirs in ((spec.nodes, found.nodes), (spec.dcs, found.dcs)):
        assert [one.address for one in ours] == [one.address for one in theirs]
    assert [one.name for one in found.nodes] == [one.name for one in spec.nodes]
    assert [patroni.member_tags(one) for one in found.nodes] == [
        patroni.member_tags(one) for one in spec.nodes
    ]
    assert patroni.dynamic_document(found, patroni.timing(found)) == patroni.dynamic_document(
        spec, patroni.timing(spec)
    )
    assert server_parameters(found) == server_parameters(spec)
    assert hba_lines(found) == hba_lines(spec)
    assert [one.kind for one in found.services] == [one.kind for one in spec.services]
    for kind, before, after in zip(
        (one.kind for one in spec.services), spec.services, found.services, strict=True
    ):
        if kind == "haproxy":
            checks = {role: patroni.health_check(role) for role in (Role.PRIMARY, Role.STANDBY)}
            text = config_text(spec, before, checks, metrics=False)
            assert (
                config_text(found, after, checks, metrics=False).replace(after.address, before.address)
                == text
            )
        else:
            text = pgbouncer_config(spec, before, "/users")
            assert sorted(pgbouncer_config(found, before, "/users").splitlines()) == sorted(text.splitlines())


def test_pgpool_s_file_comes_back_as_the_same_settings(tmp_path: Path) -> None:
    spec = load_cluster("pgpool", ["pgpool={health_check_period: 3, max_pool: 2}"])
    found = again(spec, tmp_path)
    assert found.system == "pgpool"
    assert pgpool.parameters(found) | pgpool.own_parameters(found) == pgpool.parameters(
        spec
    ) | pgpool.own_parameters(spec)


def test_patronis_yaml_parser_reads_the_exported_values_correctly() -> None:
    """Patroni's parser is one of YAML 1.1, in which on and off are true and false."""
    spec = CLUSTERS["plain"]
    text = config_files(spec)["pg-node-1.patroni.yml"]
    document = import_module("yaml").safe_load(text)
    assert document["bootstrap"]["dcs"] == patroni.dynamic_document(spec, patroni.timing(spec))
    assert document["watchdog"] == {"mode": "off"}


def test_no_file_holds_a_password() -> None:
    for spec in CLUSTERS.values():
        for text in config_files(spec).values():
            assert "password:" not in text and "password =" not in text


def test_export_is_refused_for_a_system_without_configuration_files() -> None:
    with pytest.raises(UnavailableError, match="streaming has no configuration files"):
        config_files(load_cluster("streaming"))

"""Random clusters are exported, and the ordinary readers make the same clusters of the files."""

from __future__ import annotations

import json
import random
from collections.abc import Mapping
from pathlib import Path

import pytest

from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.lab.clusters.exports import config_files, config_omissions
from outlast._internal.monitoring.compose_export.parts import POSTGRES_MAJOR
from outlast._internal.monitoring.compose_export.project import exportable_systems, project_of
from outlast._internal.postgres.servers.settings import hba_lines, server_parameters
from outlast._internal.systems.patroni import settings as patroni
from outlast._internal.systems.pg_auto_failover import settings as pg_auto_failover
from outlast._internal.systems.pgpool import settings as pgpool
from outlast._internal.translate.importing import import_files
from outlast._internal.translate.this_machine import ThisMachine

SEEDS = range(8)
PARAMETERS = {
    "work_mem": "8MB",
    "max_connections": 150,
    "synchronous_commit": "remote_apply",
    "log_min_duration_statement": 250,
    "wal_sender_timeout": "7s",
    "search_path": '"$user", shop',
}
TIMING: Mapping[str, Mapping[str, object]] = {
    "patroni": {"ttl": 45, "loop_wait": 4, "retry_timeout": 6, "maximum_lag_on_failover": 4096},
    "pg_auto_failover": {"node_considered_unhealthy_timeout": 9000, "network_partition_timeout": 8},
    "pgpool": {"health_check_period": 3, "health_check_max_retries": 4, "max_pool": 2},
}


def some(rng: random.Random, choices: Mapping[str, object]) -> dict[str, object]:
    return {key: value for key, value in choices.items() if rng.random() < 0.5}


def random_cluster(system: str, seed: int, command: str) -> ClusterSpec:
    rng = random.Random(f"{system} {command} {seed}")
    voters, prefix = rng.randint(2, 5), rng.choice(("db", "pg-node-", "alpha_"))
    nodes: list[dict[str, object]] = [{"name": f"{prefix}{n}"} for n in range(1, voters + 1)]
    if system != "streaming" and rng.random() < 0.6:
        nodes = [
            {**node, "priority": rng.choice((0, 30, 90) if n > 1 else (20, 100))}
            for n, node in enumerate(nodes)
        ]
    if rng.random() < 0.3:
        nodes.append({"name": "reports", "role": "read-only"})
    most = voters - (2 if system == "pg_auto_failover" else 1)
    sync = rng.choice(("off", "on", "strict", "quorum") if most else ("off", "on"))
    kinds = {
        "patroni": ["haproxy", *(["pgbouncer"] if command == "config" else [])],
        "pgpool": ["pgpool"],
    }.get(system, [])
    services = kinds[: rng.randint(0, len(kinds))] if system == "patroni" else kinds
    settings: dict[str, object] = {
        "name": f"shop{seed}",
        "nodes": nodes,
        "ports": {},
        "services": [{"name": kind, "kind": kind} for kind in services],
        "sync": sync,
        "profile": rng.choice(("default", "fast")),
        "version": rng.choice((14, 16, 18)) if command == "config" else POSTGRES_MAJOR,
        "postgresql.parameters": some(rng, PARAMETERS),
        **some(
            rng, {"fsync": False, "checksums": False, "postgresql.pg_hba": ["host all all 10.0.0.0/8 md5"]}
        ),
    }
    if sync != "off" and (system, sync) != ("pg_auto_failover", "on"):
        settings["sync_standbys"] = rng.randint(1, most)
    if system == "patroni":
        settings |= {
            "dcs": rng.choice((1, 3)),
            "sync_strict": (sync == "quorum" and rng.random() < 0.5) or None,
        }
    if system in TIMING:
        settings[system] = TIMING[system] if rng.random() < 0.5 else {}
    return load_cluster(system, [f"{key}={json.dumps(value)}" for key, value in settings.items()])


def synchronous(spec: ClusterSpec) -> tuple[object, ...]:
    """Return how commits wait. Only Patroni has a quorum that is not strict, and pg_auto_failover only a quorum."""
    if spec.system == "patroni":
        return spec.sync, bool(spec.sync_strict), spec.sync_standbys
    is_quorum = spec.system == "pg_auto_failover" and spec.sync == "strict"
    return "quorum" if is_quorum else spec.sync, spec.sync_standbys


def ranks(spec: ClusterSpec) -> list[object]:
    """Return what each node's role and priority come to for its manager."""
    if spec.system == "patroni":
        return [patroni.member_tags(node) for node in spec.nodes]
    if spec.system == "pg_auto_failover":
        return [
            (pg_auto_failover.priority(node), node in pg_auto_failover.voters(spec)) for node in spec.nodes
        ]
    if spec.system == "pgpool":
        return [
            0 if node.role == "read-only" else 1 if node.priority is None else node.priority
            for node in spec.nodes
        ]
    return []  # nothing promotes a plain standby


def manager_settings(spec: ClusterSpec) -> object:
    if spec.system == "patroni":
        document = patroni.dynamic_document(spec, patroni.timing(spec))
        return {key: document[key] for key in TIMING["patroni"]}
    if spec.system == "pg_auto_failover":
        return pg_auto_failover.pace(spec)
    if spec.system == "pgpool":
        return pgpool.health_checks(spec), pgpool.own_parameters(spec).get("max_pool", "4")
    return None


def behaviour(spec: ClusterSpec, omitted: Mapping[str, str]) -> dict[str, object]:
    """Return what a cluster does, however its file spells it, except for the keys that the export reported."""
    parameters = server_parameters(spec)
    facts = {
        "system": spec.system,
        "nodes": [node.name for node in spec.nodes],
        "primary": spec.primary().name,
        "ranks": ranks(spec),
        "dcs": len(spec.dcs),
        "services": sorted(service.kind for service in spec.services),
        "sync": synchronous(spec),
        "manager": manager_settings(spec),
        "version": spec.version,
        "fsync": spec.fsync,
        "checksums": spec.checksums,
        "postgresql": {name: parameters.get(name) for name in PARAMETERS if name != "wal_sender_timeout"},
        "pg_hba": None
        if "postgresql" in omitted
        else [line for line in hba_lines(spec) if "10.0.0.0" in line],
    }
    return {key: value for key, value in facts.items() if key not in omitted}


def test_keepalives_that_one_node_lacks_are_not_imported(tmp_path: Path) -> None:
    write(tmp_path, project_of(load_cluster("pg_auto_failover", ["profile=fast"]), tmp_path).files)
    file = tmp_path / "docker-compose.yml"
    head, option, tail = file.read_text().rpartition("tcp_user_timeout")
    assert option in head
    file.write_text(f"{head}application_name{tail}")
    assert pg_auto_failover.pace(import_files([str(file)], ThisMachine()).spec)["monitor_keepalives"] == 0


def write(folder: Path, files: Mapping[str, str]) -> None:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("system", exportable_systems())
def test_a_compose_project_comes_back_as_the_same_cluster(system: str, seed: int, tmp_path: Path) -> None:
    spec = random_cluster(system, seed, "compose")
    project = project_of(spec, tmp_path)
    write(tmp_path, project.files)
    result = import_files([str(tmp_path / "docker-compose.yml")], ThisMachine())
    found = result.spec
    if system == "streaming" and spec.sync != "off" and spec.nodes[-1].role == "read-only":
        assert any("only some standbys" in warning.text for warning in result.warnings)
    assert behaviour(found, project.not_exported) == behaviour(spec, project.not_exported)
    if "sync" in project.not_exported:
        assert (spec.sync, synchronous(found)) == ("on", ("strict", spec.sync_standbys))


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("system", ["patroni", "pgpool"])
def test_configuration_files_come_back_as_the_same_cluster(system: str, seed: int, tmp_path: Path) -> None:
    spec = random_cluster(system, seed, "config")
    files, omitted = config_files(spec), config_omissions(spec)
    write(tmp_path, files)
    found = import_files(
        [str(tmp_path / name) for name in files if not name.endswith(".sh")], ThisMachine()
    ).spec
    assert behaviour(found, omitted) == behaviour(spec, omitted)
    assert system != "patroni" or not omitted

"""A cluster may pin a session to each node of its own accord, within what the drill and the limits state."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from outlast._internal.base.config import DrillSpec, WorkloadSpec
from outlast._internal.drill.run.load import is_probe_name
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.drill.workloads.base import LoadContext
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.places.attached.guarded import AttachedCluster
from outlast._internal.places.attached.spec import AttachedSpec


class PinningCluster(AttachedCluster):
    pins_sessions = True


def cluster_of(kind: type[AttachedCluster], folder: Path, **keys: Any) -> AttachedCluster:
    nodes = tuple({"name": name, "host": name} for name in "abc")
    attached = AttachedSpec(name="orders", nodes=nodes, allow=["load"], **keys)
    return kind(SimpleNamespace(folder=folder, name="orders"), attached.cluster(), attached)


def workers(cluster: AttachedCluster, spec: WorkloadSpec) -> list[WorkerConfig]:
    context = LoadContext(cluster, SimpleNamespace(folder=cluster.lab.folder), "libpq", cluster.lab.folder)
    base = WorkerConfig(spec.name, "", "", spec.clients.follow, spec.name, rate_per_s=spec.rate_per_s)
    return asyncio.run(WORKLOADS[spec.name].configs(context, spec, base))


@pytest.mark.parametrize(
    ("kind", "clients", "rates"),
    [
        (PinningCluster, 4, [5, 5, 5]),
        (PinningCluster, {"follow": 4, "pinned": "on"}, [50, 50, 50]),
        (PinningCluster, {"follow": 4, "pinned": "off"}, []),
        (AttachedCluster, 4, []),
    ],
)
def test_what_the_drill_states_comes_before_the_clusters_default(kind, clients, rates, tmp_path) -> None:
    found = workers(cluster_of(kind, tmp_path), WorkloadSpec(name="append", clients=clients, rate_per_s=200))
    assert [one.rate_per_s for one in found if is_probe_name(one.name)] == rates


@pytest.mark.parametrize(("name", "needs_primary"), [("append", False), ("register", True)])
def test_default_sessions_never_read_from_a_standby(name: str, needs_primary: bool, tmp_path: Path) -> None:
    sessions = workers(cluster_of(PinningCluster, tmp_path), WorkloadSpec(name=name))[1:]
    assert ["read-write" in one.dsn for one in sessions] == [needs_primary] * 3


@pytest.mark.parametrize("limit", [1, 4, 200])
@pytest.mark.parametrize("clients", [8, {"pinned": "on"}])
def test_pinned_sessions_count_towards_the_rate_limit(limit: int, clients: object, tmp_path: Path) -> None:
    cluster = cluster_of(PinningCluster, tmp_path, limits={"rate": f"{limit}/s"})
    drill = cluster.restrict(DrillSpec(name="d", workload={"append": {"clients": clients}}))
    configs = workers(cluster, drill.workload["append"])
    total = sum(one.rate_per_s for one in configs) + 1 / configs[0].probe_period_s
    assert 0.85 * limit <= total <= limit + 1e-9


def test_an_address_is_named_after_the_node_that_has_it_now(tmp_path: Path) -> None:
    file = tmp_path / "addresses.json"
    config = WorkerConfig("w", "", "", 1, nodes={"10.0.0.1/5432": "a", "x:1": "b"}, nodes_file=str(file))
    file.write_text(json.dumps({"10.0.0.1/5432": "b"}))
    assert [config.node_name(one) for one in ("10.0.0.1/5432", "a", "10.0.0.9/5432")] == ["b", "a", ""]

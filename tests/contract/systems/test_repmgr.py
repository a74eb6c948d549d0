"""repmgr on real servers, from outside."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from labs import ODD_FOLDER, lab_up
from program import outlast
from skips import needs

from outlast.clusters import lookup
from outlast.config import load_cluster
from outlast.plugins.repmgr.cluster import RepmgrCluster
from outlast.systems.wait import wait_until_ready

pytestmark = [pytest.mark.lab, needs("repmgr")]


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[RepmgrCluster]:
    spec = load_cluster("repmgr-witness", ["nodes=3"])
    with lab_up(tmp_path / ODD_FOLDER, "repmgr", spec) as name:
        cluster = lookup.attach(name)
        assert isinstance(cluster, RepmgrCluster)
        yield cluster


def drill(name: str, *sets: str) -> Any:
    words = [word for setting in sets for word in ("--set", setting)]
    return outlast(
        "drill", name, "--system", "repmgr", "--profile", "fast", *words, "--json", timeout_s=200
    ).json


async def test_after_a_switchover_repmgr_itself_finds_the_cluster_in_order(cluster: RepmgrCluster) -> None:
    assert await cluster.switchover("pg-node-3") == "pg-node-3"
    await wait_until_ready(cluster, 60)
    view = await cluster.view()
    assert (view.primaries, view.paused) == (("pg-node-3",), False)
    assert "$ repmgr standby clone" not in cluster.log_files("pg-node-1")["repmgr"].read_text()
    await cluster.member("pg-node-3").run("cluster", "show")  # fails when a record and a server disagree


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_it_is_operated_like_the_other_systems(cluster: RepmgrCluster) -> None:
    for words in (
        "add-node",
        "set max_connections=120",
        "maintenance pg-node-2 on",
        "failover",
        "maintenance pg-node-2 off",
        "switchover --to pg-node-1",
        "reseed pg-node-3",
        "remove-node pg-node-4",
        "inject host_power_off --on all",
        "heal",
    ):
        done = outlast(*words.split())
        assert done.code == 0, (words, done.err)
    assert outlast("psql", "--node", "pg-node-2", "-Atc", "SHOW max_connections").out == "120\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    "name", ["primary-power-off", "frozen-primary", "postgres-kill", "switchover", "manager-kill"]
)
def test_with_synchronous_replication_nothing_is_lost(name: str) -> None:
    run = drill(name)
    assert (run["verdict"], run["acked_lost"], run["replicas_equal"]) == ("pass", 0, True), run["checks"]


@pytest.mark.slow
def test_fencing_ends_the_split_brain_but_not_the_loss_of_asynchronous_writes() -> None:
    run = drill("primary-partition", "sync=off", "repmgr.child_nodes_disconnect_command=fence")
    assert (run["two_writers_s"], run["replicas_equal"]) == (0, True)
    assert run["acked_lost"] > 0

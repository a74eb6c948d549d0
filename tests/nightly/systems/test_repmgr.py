"""repmgr on real servers."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from labs import ODD_FOLDER, lab_up
from program import outlast
from skips import needs
from waiting import for_s, until_async

from outlast._internal.assess.sources.subject import read_subject
from outlast._internal.base.config import load_cluster
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.interfaces.wait import wait_until_ready
from outlast._internal.postgres.servers.server import quote
from outlast._internal.systems.repmgr import settings
from outlast._internal.systems.repmgr.cluster import RepmgrCluster
from outlast._internal.systems.repmgr.member import DAEMON_LOG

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


async def test_repmgr_finds_the_cluster_healthy_after_a_switchover(cluster: RepmgrCluster) -> None:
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


@pytest.mark.slow
def test_the_printed_fence_stops_a_primary_that_lost_its_standby(tmp_path: Path) -> None:
    odd, key = "it's 100%p \\ $HOME; data", "repmgr.child_nodes_disconnect_command"
    file = tmp_path / "repmgr.conf"
    file.write_text(
        f"node_id=1\nnode_name=a\nconninfo='host=127.0.0.1'\npg_bindir='{settings.find(None).bin_dir}'\n"
        f"data_directory={quote(f'{settings.HOME}/{odd}')}\n"
    )
    (change,) = asyncio.run(read_subject([str(file)])).changes({key: "fence"})

    async def apply_and_stop_the_standby(cluster: RepmgrCluster) -> None:
        primary = cluster.member("pg-node-1")
        folder = primary.server.host.folder
        (folder / odd).symlink_to("data")
        with (folder / settings.CONF).open("a") as conf:
            conf.write(change.steps[0].partition(", set: ")[2] + "\n")
        await primary.server.host.signal(signal.SIGHUP, pids=await primary.daemon_pids())
        await until_async(for_s(3), "the fence's timeout to pass while the standby is up")
        assert await primary.server.pids()
        await cluster.member("pg-node-2").stop()
        log = folder / DAEMON_LOG
        await until_async(lambda: '_command" successfully executed' in log.read_text(), "the fence", 30)
        assert not (folder / "data/postmaster.pid").exists()

    with lab_up(tmp_path, "repmgr", load_cluster("repmgr", ["nodes=2", "profile=fast", "sync=off"])) as name:
        cluster = lookup.attach(name)
        assert isinstance(cluster, RepmgrCluster)
        asyncio.run(apply_and_stop_the_standby(cluster))

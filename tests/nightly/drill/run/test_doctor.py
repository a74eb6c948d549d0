"""``doctor`` finds each problem that is provoked on a real cluster, and none on a healthy one."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import socket
from collections.abc import AsyncIterator

import pytest

from outlast._internal.lab.clusters import cluster_checks as examinations
from outlast._internal.lab.clusters.cluster_checks import examine
from outlast._internal.lab.clusters.diagnosis import CheckState, Diagnosis
from outlast._internal.lab.hosts.netns.lab import NetnsLab
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.wait import wait_for, wait_until_ready
from outlast._internal.systems.patroni.cluster import PatroniCluster

pytestmark = pytest.mark.lab


@contextlib.asynccontextmanager
async def restored(cluster: Cluster) -> AsyncIterator[PatroniCluster]:
    """Yield a healthy cluster for the test to break, and afterwards wait until it is healthy again."""
    assert isinstance(cluster, PatroniCluster)
    await wait_until_ready(cluster, 60)
    try:
        yield cluster
    finally:
        await wait_until_ready(cluster, 60)


async def trouble(cluster: Cluster, check: str, words: str) -> Diagnosis:
    """Wait until the doctor finds the problem, which can take a moment to appear."""
    found: list[Diagnosis] = []

    async def missing() -> str:
        found[:] = [one for one in await examine(cluster) if one.state is not CheckState.OK]
        return "" if any(one.check == check and words in one.said for one in found) else str(found)

    await wait_for(missing, 40, f"{check}: {words}")
    one = next(one for one in found if one.check == check and words in one.said)
    assert one.remedy
    return one


async def standby_of(cluster: Cluster) -> str:
    view = await cluster.view()
    return next(node.name for node in view.nodes if node.role == "standby")


async def test_a_healthy_cluster_has_no_problems(cluster: Cluster) -> None:
    async with restored(cluster):
        assert [one for one in await examine(cluster) if one.state is not CheckState.OK] == []


async def test_a_dead_node_is_reported_with_the_end_of_its_log(cluster: Cluster) -> None:
    async with restored(cluster) as up:
        node = await standby_of(up)
        host = up.lab.hosts[node]
        (manager,) = await up.process_ids(node, "patroni")
        await host.signal(signal.SIGKILL, pids=[manager])
        await host.signal(signal.SIGKILL, pids=await up.process_ids(node, "postgres"))
        one = await trouble(up, "nodes run", node)
        assert f"--- postgresql on {node}" in one.said
        await up.start_node(node)


async def test_a_powered_off_node_is_reported(cluster: Cluster) -> None:
    async with restored(cluster) as up:
        node = await standby_of(up)
        await up.lab.hosts[node].power_off()
        await trouble(up, "nodes run", f"host {node} is powered off")
        await up.lab.hosts[node].power_on()
        await up.start_node(node)


async def test_a_store_without_quorum_and_a_failover_that_cannot_happen_are_found(cluster: Cluster) -> None:
    async with restored(cluster) as up:
        member = up.spec.dcs[0].name
        await up.lab.hosts[member].signal(signal.SIGSTOP, pids=await up.process_ids(member, "etcd"))
        try:
            await trouble(up, "consensus store", "no quorum, so no standby can be promoted: 0 of 1 members")
            await trouble(up, "leader and failover", "the consensus store is unreachable")
        finally:
            await up.lab.hosts[member].signal(signal.SIGCONT, pids=await up.process_ids(member, "etcd"))


async def test_a_paused_manager_makes_a_failover_impossible(cluster: Cluster) -> None:
    async with restored(cluster) as up:
        primary = await up.primary()
        assert primary is not None
        await up.rest(primary, "PATCH", "/config", {"pause": True})
        try:
            await trouble(up, "leader and failover", "Patroni is paused")
        finally:
            await up.rest(primary, "PATCH", "/config", {"pause": None})


async def test_a_stalled_replication_is_found(cluster: Cluster) -> None:
    async with restored(cluster) as up:
        node, primary = await standby_of(up), await up.primary()
        assert primary is not None
        connection = await up.connect(node)
        async with connection:
            query = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'"
            row = await (await connection.execute(query)).fetchone()
        assert row is not None
        await up.lab.hosts[node].signal(signal.SIGSTOP, pids=[row[0]])
        try:
            connection = await up.connect(primary, timeout_s=20)
            async with connection:
                await connection.execute(
                    "CREATE TABLE stalled AS SELECT repeat('x', 100) FROM generate_series(1, 30000)"
                )
                await trouble(up, "replication", "replication is stalled with a lag of")
                await connection.execute("DROP TABLE stalled")
        finally:
            await up.lab.hosts[node].signal(signal.SIGCONT, pids=[row[0]])


async def test_rows_that_differ_on_one_node_are_found(cluster: Cluster) -> None:
    """A table's block on a standby is overwritten with an older version of itself, which no checksum detects."""
    async with restored(cluster) as up:
        primary = await up.primary()
        assert primary is not None
        connection = await up.connect(primary, database=up.spec.database)
        async with connection:
            await connection.execute("CREATE TABLE doctored AS SELECT 1 AS x")
            row = await (await connection.execute("SELECT pg_relation_filepath('doctored')")).fetchone()
            await connection.execute("CHECKPOINT")
        assert row is not None
        node = await standby_of(up)
        await _rewrite(up, node, row[0])
        try:
            await trouble(
                up,
                "same data",
                f"table {up.spec.database}.public.doctored differs between {node} and {primary}",
            )
        finally:
            connection = await up.connect(primary, database=up.spec.database)
            async with connection:
                await connection.execute("DROP TABLE doctored")


async def _rewrite(up: PatroniCluster, node: str, path: str) -> None:
    """Stop a standby, empty a table's file, and start the standby again."""
    host = up.lab.hosts[node]
    await until_settled(up, node)
    (manager,) = await up.process_ids(node, "patroni")
    await host.signal(signal.SIGKILL, pids=[manager])
    masters = await up.process_ids(node, "postgres")
    await host.signal(signal.SIGINT, pids=masters[:1])

    async def running() -> str:
        return "it still runs" if await up.process_ids(node, "postgres") else ""

    await wait_for(running, 20, "the standby to stop")
    file = host.folder / "data" / path
    file.write_bytes(b"\0" * file.stat().st_size)
    await up.start_node(node)
    await wait_until_ready(up, 60)


async def until_settled(up: PatroniCluster, node: str) -> None:
    """Make the standby's restart point as new as the primary's checkpoint, so that nothing is replayed again."""
    connection = await up.connect(node, timeout_s=20)
    async with connection:
        await connection.execute("CHECKPOINT")


async def test_a_published_port_that_another_program_holds_is_found(cluster: Cluster) -> None:
    async with restored(cluster) as up:
        lab = up.lab
        assert isinstance(lab, NetnsLab)
        port = next(iter(lab.published.values()))
        await lab.unpublish(port.name)
        try:
            with socket.create_server(("127.0.0.1", port.port)):
                lab.published[port.name] = port
                one = await trouble(up, "port conflict", f"port {port.port} ({port.name})")
                assert f"pid {os.getpid()}" in one.said
        finally:
            lab.published.pop(port.name, None)
            await lab.publish(port.name, port.address, port.target_port, port.port)


async def test_a_full_disk_is_found(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    # This test raises the threshold. tests/nightly/lab/test_startup_failures.py fills a real disk.
    free = shutil.disk_usage(cluster.lab.folder).free
    monkeypatch.setattr(examinations, "DISK_BYTES_MIN", free * 2)
    async with restored(cluster) as up:
        await trouble(up, "disk full", "is full")

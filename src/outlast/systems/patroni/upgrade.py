"""Moves a Patroni cluster to other programs: node by node, or all at once by pg_upgrade.

The cluster's specification decides which programs a node starts. ``resume`` starts them all, wherever an upgrade
has ended. Source: Patroni documentation, "Major Upgrade of PostgreSQL Version"; PostgreSQL manual, pg_upgrade.
"""

from __future__ import annotations

import asyncio
import shutil
import signal
from typing import Final

from outlast.systems.builds import postgres_of
from outlast.systems.patroni.cluster import COPY_TIMEOUT_S, MOVE_TIMEOUT_S, PatroniCluster
from outlast.systems.patroni.servers import PROCESS
from outlast.systems.postgres.install import PostgresInstall
from outlast.systems.postgres.seed import SUPERUSER, initdb
from outlast.systems.postgres.server import SOCKET_DIR, PostgresServer
from outlast.systems.postgres.server_group import POSTGRES
from outlast.systems.wait import wait_for_with_logs, wait_until_ready

NEW_DATA: Final = "data.upgraded"
STOPPING: Final = "stopping"
"""On a host whose Patroni may have been told to end: it must not be taken for one that runs."""


def _standbys(cluster: PatroniCluster, primary: str) -> list[str]:
    return [node.name for node in cluster.spec.nodes if node.name != primary]


async def restart_in_turn(cluster: PatroniCluster, primary: str) -> None:
    """Restart Patroni and its server on each standby, then on the primary after a switchover. Raises ClusterError."""
    standbys = _standbys(cluster, primary)
    for node in (*standbys, primary):
        if node == primary and standbys:
            await cluster.switchover(None)
            # A Patroni that is stopped while it starts its server leaves that running.
            await wait_until_ready(cluster, MOVE_TIMEOUT_S)
        await _stop(cluster, node)
        await _start(cluster, node)
        await wait_until_ready(cluster, MOVE_TIMEOUT_S)


async def convert(cluster: PatroniCluster, primary: str, install: PostgresInstall) -> None:
    """Stop all nodes and make an upgraded copy of the primary's data; the original stays. Raises ClusterError."""
    host = cluster.lab.hosts[primary]
    old, new = PostgresServer(host, postgres_of(cluster.spec)), PostgresServer(host, install)
    copy = host.folder / NEW_DATA
    await initdb(cluster.lab, install, copy, checksums=cluster.spec.checksums)
    await asyncio.gather(*(_stop(cluster, node) for node in _standbys(cluster, primary)))
    await _stop(cluster, primary)
    options = [
        "-b",
        str(old.install.bin_dir),
        "-d",
        "data",
        "-D",
        NEW_DATA,
        "-U",
        SUPERUSER,
        "-s",
        SOCKET_DIR,
    ]
    await new.utility("pg_upgrade", *options, timeout_s=COPY_TIMEOUT_S)
    shutil.copy(old.data / "pg_hba.conf", copy)
    # pg_upgrade goes back to timeline 1. To the checkers, writes on an older timeline are those of a second primary.
    if histories := sorted(old.data.glob("pg_wal/*.history")):
        for history in histories:
            shutil.copy(history, copy / "pg_wal")
        await new.utility(
            "pg_resetwal", "-l", f"{histories[-1].stem:0<24}", NEW_DATA, timeout_s=MOVE_TIMEOUT_S
        )
        # That leaves wal_level=minimal in the control file until the next start, and Patroni starts in recovery.
        await new.utility("postgres", "--single", "-D", NEW_DATA, "postgres", timeout_s=MOVE_TIMEOUT_S)


async def resume(cluster: PatroniCluster, primary: str) -> None:
    """Start all nodes with the specified programs; safe to call again. Raises ClusterError.

    An upgraded copy is adopted if it has their version, and the standbys then clone it. Otherwise it is thrown away.
    """
    hosts = cluster.lab.hosts
    if hosts[primary].is_on and not await cluster.process_ids(primary, PROCESS):
        # A pg_upgrade that was cut short leaves its servers running.
        strays = [process.pid for process in await hosts[primary].processes() if process.name == POSTGRES]
        await hosts[primary].signal(signal.SIGKILL, pids=strays)
    copy, major = hosts[primary].folder / NEW_DATA, str(postgres_of(cluster.spec).major)
    if (copy / "PG_VERSION").exists() and (copy / "PG_VERSION").read_text().strip() == major:
        await cluster.discard_data()
        copy.rename(copy.with_name("data"))
    await asyncio.to_thread(shutil.rmtree, copy, ignore_errors=True)
    await _start(cluster, primary)

    async def unmet() -> str:
        return "" if await cluster.primary() else "no node accepts writes"

    await wait_for_with_logs(unmet, MOVE_TIMEOUT_S, "a primary", cluster, [primary])
    for node in _standbys(cluster, primary):
        await _start(cluster, node)


async def _stop(cluster: PatroniCluster, node: str) -> None:
    mark = await cluster.lab.hosts[node].put(STOPPING, b"")
    await cluster.stop_node(node)
    mark.unlink()


async def _start(cluster: PatroniCluster, node: str) -> None:
    if (cluster.lab.hosts[node].folder / STOPPING).exists():
        await _stop(cluster, node)
    if (await cluster.make_host(cluster.node(node))).is_on:  # which writes its files anew
        await cluster.start_node(node)

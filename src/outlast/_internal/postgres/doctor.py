"""The PostgreSQL checks of ``outlast doctor``: the installations, and a cluster's replication, data and WAL archive."""

from __future__ import annotations

import asyncio
from typing import Final

import psycopg

from outlast._internal.lab.clusters.cluster_checks import STANDBY_ROLES, standbys_answer
from outlast._internal.lab.clusters.diagnosis import CheckState, Diagnosis, Problem, unseen
from outlast._internal.lab.interfaces.base import (
    Cluster,
    ClusterView,
    HasServers,
    NodeView,
)
from outlast._internal.postgres.backups.archive_checks import archive
from outlast._internal.postgres.builds.install import installed
from outlast._internal.postgres.builds.packages import postgres_package_hint
from outlast._internal.postgres.servers import contents

STALL_LOOK_S: Final = 1.0
STALL_BYTES_MIN: Final = 1024 * 1024
CATCH_UP_TIMEOUT_S: Final = 5.0
LOOK_TIMEOUT_S: Final = 10.0

_FOLLOWS: Final = ("streaming", "secondary")
"""The states of a healthy standby: "streaming" in PostgreSQL and Patroni, and "secondary" in pg_auto_failover."""

_NOT_KNOWN: Final = ("", "unknown", "not known")
"""The states that do not show whether a standby is streaming."""


def check_postgres() -> list[Diagnosis]:
    """Return a diagnosis for each installed PostgreSQL, or one failed diagnosis if none is installed."""
    diagnoses = [
        Diagnosis("postgresql", CheckState.OK, f"{install.version} ({install.source}, {install.bin_dir})")
        for install in installed()
    ]
    remedy = f"run `outlast install postgresql 17`, or {postgres_package_hint()}"
    return diagnoses or [Diagnosis("postgresql", CheckState.BAD, "not found", remedy)]


async def _replication(cluster: Cluster, view: ClusterView) -> list[Problem]:
    """Report running standbys that are not streaming, have paused replay, or lag without making progress."""
    problems = await standbys_answer(cluster, view)
    if view.primary is None or not isinstance(cluster, HasServers):
        return problems
    await asyncio.sleep(STALL_LOOK_S)
    later = await cluster.view()
    for node in view.nodes:
        is_running = node.role in STANDBY_ROLES and node.lsn is not None
        if is_running and (stall := await _stall(cluster, node, later.node(node.name))):
            state, found, remedy = stall
            problems.append((state, f"{node.name}: {found}", remedy))
    return problems


async def _stall(cluster: HasServers, before: NodeView, now: NodeView) -> Problem | None:
    try:
        connection = await cluster.connect(before.name)
        async with connection:
            row = await (
                await connection.execute("SELECT pg_is_in_recovery() AND pg_is_wal_replay_paused()")
            ).fetchone()
    except (psycopg.Error, OSError, TimeoutError) as error:
        return unseen(str(error).strip() or "the cluster is unreachable", "nodes run")
    if row == (True,):
        return (
            CheckState.BAD,
            "WAL replay is paused",
            f"outlast psql --superuser --node {before.name} -- -c 'select pg_wal_replay_resume()'",
        )
    logs = f"outlast logs {before.name}"
    if before.state not in _FOLLOWS and now.state not in _FOLLOWS:
        if now.state in _NOT_KNOWN:
            return CheckState.UNSEEN, "cannot determine whether the standby is streaming", logs
        return CheckState.BAD, f"not streaming (state: {now.state})", logs
    if (now.lag_bytes or 0) >= STALL_BYTES_MIN and now.lsn == before.lsn:
        return CheckState.BAD, f"replication is stalled with a lag of {now.lag_bytes:,} bytes", logs
    return None


async def _data(cluster: Cluster, view: ClusterView) -> list[Problem]:
    """Report the tables that differ between a standby and the primary at the same WAL position."""
    if not isinstance(cluster, HasServers):
        return []
    if view.primary is None:
        return [unseen("there is no primary to compare the standbys with", "leader and failover")]
    standbys = [node.name for node in view.nodes if node.role in STANDBY_ROLES and node.lsn is not None]
    try:
        compared = await contents.compare(
            lambda node, database: cluster.connect(node, database=database, timeout_s=LOOK_TIMEOUT_S),
            view.primary,
            standbys,
            CATCH_UP_TIMEOUT_S,
        )
    except (psycopg.Error, OSError, TimeoutError) as error:
        return [
            (
                CheckState.UNSEEN,
                f"cannot compare the tables: {str(error).strip()}",
                "try again when there is no write activity",
            )
        ]
    return [
        (CheckState.BAD, f"table {difference.database}.{table} differs between {difference.node} and {view.primary}",
         f"outlast reseed {difference.node}  # erases its data, including rows that only this node has")
        for difference in compared
        for table in difference.tables
    ]  # fmt: skip


MACHINE_CHECKS: Final = (check_postgres,)
EXAMINATIONS: Final = {"replication": _replication, "same data": _data, "archive": archive}

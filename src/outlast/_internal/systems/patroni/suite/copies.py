"""Checks of how nodes are cloned and restored. Source: Patroni documentation, "Replica imaging and bootstrap"."""

from __future__ import annotations

import shlex
import shutil
from typing import Final

from outlast._internal.experiments.suites import toolkit
from outlast._internal.postgres.backups.backups import archive_all, back_up
from outlast._internal.postgres.builds.chosen import postgres_of
from outlast._internal.postgres.servers.server import PostgresServer, conninfo
from outlast._internal.postgres.servers.settings import REPLICATOR
from outlast._internal.systems.patroni.suite.script import (
    NODES,
    TABLE,
    A,
    B,
    C,
    PatroniScript,
    check,
    tagged,
)
from outlast._internal.systems.patroni.suite.slots import LOGICAL, PERMANENT, has_slots

_FOLLOWERS: Final = "SELECT application_name FROM pg_stat_replication ORDER BY 1"


async def _cascade(script: PatroniScript) -> None:
    """A cascading standby is cloned from another standby and streams from it."""
    await script.cluster.stop_node(C)
    shutil.rmtree(script.cluster.lab.hosts[C].folder / "data")
    await script.cluster.start_node(C)
    await script.logs(C, f"bootstrapped from replica '{B}'")
    await script.answers(f"{C} streams from {B}", B, _FOLLOWERS, C)
    await script.replicates(A, B, C)


async def _nostream(script: PatroniScript) -> None:
    """A node tagged nostream replicates only from the WAL archive and has no logical slots."""
    await has_slots(script, B, "changes", "wal")
    await script.answers(f"only {B} is streaming", A, _FOLLOWERS, B)
    await script.replicates(A, B)
    await archive_all(script.cluster, script.stage.say)
    await script.have_all_rows(C)
    await script.answers(
        f"{C} has no logical slot", C, "SELECT 1 FROM pg_replication_slots WHERE plugin <> ''"
    )


async def _standby_from_backup(script: PatroniScript) -> None:
    """A standby is rebuilt from a backup and the WAL archive."""
    await script.replicates(A)
    await back_up(script.cluster, "full", script.stage.say)
    await script.replicates(A)
    await script.cluster.stop_node(C)
    shutil.rmtree(script.cluster.lab.hosts[C].folder / "data")
    await script.cluster.start_node(C)
    await script.logs(C, "replica has been created using pgbackrest")
    await script.replicates(A, B, C)


async def _cluster_from_backup(script: PatroniScript) -> None:
    """After every node has lost its data, the cluster is restored from a backup and the WAL archive."""
    cluster = script.cluster
    await script.replicates(A)
    await back_up(cluster, "full", script.stage.say)
    await script.replicates(A)
    await archive_all(cluster, script.stage.say)
    for node in NODES:
        await script.kill(node, "patroni", "postgres")
    await cluster.discard_data()
    await cluster.start_node(A)
    await script.leads(A)
    await script.have_all_rows(A)
    await cluster.start_node(B)
    await cluster.start_node(C)
    await toolkit.wait_healthy(script.stage)
    await script.replicates(A, B, C)


async def _clone_cluster(script: PatroniScript) -> None:
    """A custom bootstrap method clones a running cluster into a new, independent cluster."""
    cluster = script.cluster
    server = PostgresServer(cluster.lab.hosts[B], postgres_of(cluster.spec))
    source = conninfo(cluster.address(A), server.port, REPLICATOR, passfile=str(server.passfile))
    command = [server.install.program("pg_basebackup"), "-c", "fast", "-D", str(server.data), "-d", source]
    await cluster.stop_node(B)
    shutil.rmtree(server.data)
    await script.replicates(A)
    method = {"command": shlex.join(command), "no_params": True}
    await script.edit_file(B, {"scope": "clone", "bootstrap": {"method": "clone", "clone": method}})
    await cluster.start_node(B)
    await script.logs(B, "initialized a new cluster")
    await script.have_all_rows(B)
    await script.write(B, f"DELETE FROM {TABLE}")
    await script.replicates(A)
    await script.answers(f"{B} does not receive rows written after the clone", B, f"SELECT id FROM {TABLE}")
    await script.sees(f"{A} is still the primary of its own cluster", cluster.leader_record, A)


async def _standby_cluster(script: PatroniScript) -> None:
    """A switchover or failover in a standby cluster changes the standby leader without creating a second primary."""

    async def follows_through(leader: str, *others: str) -> None:
        await script.answers(f"only {leader} streams from {A}", A, _FOLLOWERS, leader)
        await script.answers(
            f"standbys streaming from {leader}: {', '.join(others) or 'none'}", leader, _FOLLOWERS, *others
        )
        await script.replicates(A, leader, *others)
        await script.keeps_leading(A)

    await follows_through(B, C)
    await script.post(B, "/switchover", {"leader": B, "candidate": C}, 200)
    await follows_through(C, B)
    await script.kill(C, "patroni", "postgres")
    await follows_through(B)


CHECKS: Final = (
    check(_cascade, "sync=off", tagged("clonefrom: true", f"replicatefrom: {B}")),
    check(_nostream, *LOGICAL, PERMANENT, "backup=on", tagged("", "nostream: true")),
    check(_standby_from_backup, "backup=on"),
    check(_cluster_from_backup, "backup=on"),
    check(_clone_cluster, "nodes=2", "sync=off"),
    check(
        _standby_cluster,
        "sync=off",
        "standby_cluster=b",
        "dcs=2",
        f"zones={{a: [{A}, etcd-node-1], b: [{B}, {C}, etcd-node-2]}}",
    ),
)

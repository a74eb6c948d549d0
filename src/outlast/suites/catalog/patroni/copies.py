"""Where a node gets its data from. Source: Patroni documentation, "Replica imaging and bootstrap"."""

from __future__ import annotations

import shutil
from typing import Final

from outlast.clusters.backups import archive_all, back_up
from outlast.suites import toolkit
from outlast.suites.catalog.patroni.script import (
    NODES,
    A,
    B,
    C,
    PatroniScript,
    check,
    tagged,
)
from outlast.suites.catalog.patroni.slots import LOGICAL, PERMANENT, has_slots

_FOLLOWERS: Final = "SELECT application_name FROM pg_stat_replication ORDER BY 1"


async def _cascade(script: PatroniScript) -> None:
    """A node is cloned from a standby, and streams from it."""
    await script.cluster.stop_node(C)
    shutil.rmtree(script.cluster.lab.hosts[C].folder / "data")
    await script.cluster.start_node(C)
    await script.logs(C, f"bootstrapped from replica '{B}'")
    await script.answers(f"{C} streams from {B}", B, _FOLLOWERS, C)
    await script.replicates(A, B, C)


async def _nostream(script: PatroniScript) -> None:
    """A nostream node follows through the archive alone, and gets no logical slots."""
    await has_slots(script, B, "changes", "wal")
    await script.answers(f"only {B} streams", A, _FOLLOWERS, B)
    await script.replicates(A, B)
    await archive_all(script.cluster, script.stage.say)
    await script.have_all_rows(C)
    await script.answers(
        f"{C} has no logical slot", C, "SELECT 1 FROM pg_replication_slots WHERE plugin <> ''"
    )


async def _standby_from_backup(script: PatroniScript) -> None:
    """A standby is rebuilt from the backup and the archive."""
    await script.replicates(A)
    await back_up(script.cluster, "full", script.stage.say)
    await script.replicates(A)
    await script.cluster.stop_node(C)
    shutil.rmtree(script.cluster.lab.hosts[C].folder / "data")
    await script.cluster.start_node(C)
    await script.logs(C, "replica has been created using pgbackrest")
    await script.replicates(A, B, C)


async def _cluster_from_backup(script: PatroniScript) -> None:
    """After every node has lost its data, the cluster is restored in place with all that was archived."""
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
    await toolkit.whole(script.stage)
    await script.replicates(A, B, C)


CHECKS: Final = (
    check(_cascade, "sync=off", tagged("clonefrom: true", f"replicatefrom: {B}")),
    check(_nostream, *LOGICAL, PERMANENT, "backup=on", tagged("", "nostream: true")),
    check(_standby_from_backup, "backup=on"),
    check(_cluster_from_backup, "backup=on"),
)

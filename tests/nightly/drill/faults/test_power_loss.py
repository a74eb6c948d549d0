"""Power loss loses exactly what was not fsynced."""

from __future__ import annotations

import os
import random
from pathlib import Path

import pytest
from skips import require

from outlast._internal.base.config import load_cluster
from outlast._internal.drill.faults import journal
from outlast._internal.drill.faults.registry import fault
from outlast._internal.drill.faults.targets import resolve
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.lab.clusters.removal import take_down
from outlast._internal.lab.hosts import disks
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.wait import wait_until_ready

pytestmark = pytest.mark.lab


async def loses_what_was_not_synced(cluster: Cluster, below: Path) -> None:
    """Check that a power loss discards the unsynced writes in ``below``, a directory on a standby's host."""
    kind = fault("power_loss")
    require(kind.unavailable_reason(cluster))
    await wait_until_ready(cluster, 90)
    (target,) = await resolve("one-standby", cluster, random.Random(3))
    folder = cluster.lab.hosts[target].folder / below
    with (folder / "synced").open("wb") as file:
        file.write(b"safe" * 4096)
        file.flush()
        os.fsync(file.fileno())
    (folder / "unsynced").write_bytes(b"lost" * 4096)
    await journal.inject(kind, cluster, (target,), {}, random.Random(3))
    assert await journal.heal_all(cluster) != ([], [])
    assert (folder / "synced").read_bytes() == b"safe" * 4096
    left = folder / "unsynced"
    assert not left.exists() or left.read_bytes() != b"lost" * 4096
    await wait_until_ready(cluster, 90)


async def test_a_synced_file_survives_and_an_unsynced_one_is_gone_or_empty(cluster: Cluster) -> None:
    await loses_what_was_not_synced(cluster, Path())


@pytest.mark.slow
async def test_a_disk_for_the_wal_loses_its_power_too() -> None:
    require(disks.unavailable())
    spec = load_cluster("patroni", ["profile=fast", "nodes=2", "disks=on", "wal_disks=on"])
    made = await lifecycle.bring_up(spec, "wal-disks", lambda _words: None, keep=False)
    try:
        await loses_what_was_not_synced(made.cluster, Path("data/pg_wal"))
    finally:
        assert (await take_down("wal-disks")).residue == ()

"""Upgrades of real clusters: after a failover, from Debian's Patroni, and cut short."""

from __future__ import annotations

import asyncio
import random
from pathlib import Path

import pytest
from program import outlast
from skips import require
from waiting import until_async

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ClusterError
from outlast._internal.drill.faults import journal
from outlast._internal.drill.faults.registry import fault
from outlast._internal.lab.clusters import lifecycle, lookup
from outlast._internal.lab.interfaces.wait import wait_until_ready
from outlast._internal.postgres.faults.sql_fault import one_row, rows
from outlast._internal.systems.patroni.cluster import PatroniCluster
from outlast._internal.systems.patroni.upgrade import ASIDE

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(600)]

STATE = "SELECT current_setting('server_version_num')::int / 10000, (SELECT count(*) FROM kept)"
LEFT = """
SELECT pubname FROM pg_publication UNION SELECT subname FROM pg_subscription
UNION SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'logical'
"""


async def test_an_upgrade_that_is_cut_short_goes_back_and_the_next_keeps_rows_and_timeline() -> None:
    spec = load_cluster("patroni", ["profile=fast", "version=16", "nodes=2", "sync=off"])
    kind, params, rng = fault("major_upgrade"), {"roll_back": False}, random.Random(1)
    async with lifecycle.temporary(spec, "upgrade", print, keep=False) as up:
        cluster = up.cluster
        assert isinstance(cluster, PatroniCluster)
        primary = await cluster.switchover(None)
        await rows(cluster, primary, "CREATE TABLE kept AS SELECT generate_series(1, 100)")
        await wait_until_ready(cluster, 90)
        assert (await kind.effective(cluster, await kind.prepare(cluster, (), params, rng))).bit is False

        upgrading = asyncio.create_task(journal.inject(kind, cluster, (primary,), params, rng))
        started = cluster.lab.hosts[primary].folder / "data.upgraded/postmaster.opts"
        await until_async(started.exists, "pg_upgrade to start the new server", 120)
        upgrading.cancel()
        await asyncio.wait([upgrading])
        await wait_until_ready(cluster, 90)
        assert upgrading.cancelled() and await one_row(cluster, primary, STATE) == (16, 100)

        timeline = (await cluster.view()).node(primary).timeline
        entry = await journal.inject(kind, cluster, (primary,), params, rng)
        await wait_until_ready(cluster, 90)
        assert (await kind.effective(cluster, entry.injection)).bit
        assert [await one_row(cluster, node.name, STATE) for node in spec.nodes] == [(18, 100)] * 2
        assert ((await cluster.view()).node(primary).timeline or 0) >= (timeline or 0) > 1
        assert "newer than 18" in str(kind.unavailable_reason(lookup.attach(cluster.lab.name)))


async def test_a_logical_upgrade_refuses_what_it_would_lose_survives_a_cut_and_carries_sequences() -> None:
    sets = ["profile=fast", "version=16", "nodes=2", "sync=off", "postgresql.parameters.wal_level=logical"]
    kind, params, rng = fault("logical_upgrade"), {"trial_s": 0, "roll_back": False}, random.Random(1)
    async with lifecycle.temporary(load_cluster("patroni", sets), "upgrade", print, keep=False) as up:
        cluster = up.cluster
        assert isinstance(cluster, PatroniCluster)

        async def ask(query: str) -> list[tuple[object, ...]]:
            await wait_until_ready(cluster, 90)
            return await rows(cluster, str(await cluster.primary()), query, database=cluster.spec.database)

        await ask("CREATE TABLE kept (id serial); INSERT INTO kept SELECT FROM generate_series(1, 100)")
        with pytest.raises(ClusterError, match="kept, which is unlogged or has no replica identity"):
            await journal.inject(kind, cluster, ("pg-node-1",), params, rng)
        await ask("ALTER TABLE kept ADD PRIMARY KEY (id)")

        # The primary is marked as the switch begins, the subscriber at the point of no return.
        for marked, version in (("pg-node-1", 16), ("pg-node-2", 18)):
            upgrading = asyncio.create_task(journal.inject(kind, cluster, ("pg-node-1",), params, rng))
            await until_async(
                (cluster.lab.hosts[marked].folder / ASIDE).exists, f"{marked} to be marked", 120
            )
            upgrading.cancel()
            await asyncio.wait([upgrading])
            assert upgrading.cancelled() and await ask(STATE) == [(version, 100)]
            assert await ask(LEFT) == []
        assert await ask("SELECT nextval('kept_id_seq') > 100") == [(True,)]


def test_debians_patroni_is_replaced_node_by_node() -> None:
    old = Path("/usr/bin/patroni")
    require(None if old.exists() else "Debian's patroni is not installed")
    done = outlast(
        "drill", "minor-upgrade", "-v", "--bin", f"patroni={old}", "--set", "version=15", timeout_s=400
    )
    assert done.code == 0, done.out + done.err
    assert "Patroni 3." in done.out and "Patroni 5." in done.out

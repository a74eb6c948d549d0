"""The replay pause fault lasts under Patroni, which undoes a plain pause."""

from __future__ import annotations

import random
import signal
from dataclasses import replace

import pytest

from outlast._internal.drill.faults import journal
from outlast._internal.drill.faults.base import pids_of
from outlast._internal.drill.faults.registry import fault
from outlast._internal.drill.faults.targets import resolve
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.wait import wait_for, wait_until_ready
from outlast._internal.postgres.faults.sql_fault import one_row, rows
from outlast._internal.results.history.history import Ending

pytestmark = [pytest.mark.lab, pytest.mark.timeout(120)]

_POSITION = "SELECT pg_last_wal_replay_lsn()"
_SESSIONS = "SELECT count(*) FROM pg_stat_activity WHERE application_name LIKE 'fault:pause%'"


async def test_patroni_undoes_a_plain_pause_and_not_the_fault(cluster: Cluster) -> None:
    kind = fault("replay_pause")
    await wait_until_ready(cluster, 90)
    (node,) = await resolve("one-standby", cluster, random.Random(3))

    async def plain() -> str:
        (state,) = await one_row(cluster, node, "SELECT pg_get_wal_replay_pause_state()")
        return "" if state == "not paused" else state

    stub = await kind.prepare(cluster, (node,), {}, random.Random(3))
    await rows(cluster, node, "SELECT pg_wal_replay_pause()")
    await wait_for(plain, 5, "Patroni to let it go on")
    assert (await kind.effective(cluster, stub)).bit is False

    entry = await journal.inject(kind, cluster, (node,), {}, random.Random(3))
    effect = await kind.effective(cluster, entry.injection)
    assert effect.bit, effect.words
    held = replace(entry.injection, details={**entry.injection.details, **effect.measured})
    (primary,) = await resolve("primary", cluster, random.Random(3))
    (position,) = await one_row(cluster, node, _POSITION)
    # Patroni resumes replay in each of its loops, a second apart.
    await rows(cluster, primary, "SELECT pg_logical_emit_message(true, 'test', 'x')")
    await rows(cluster, node, "SELECT pg_sleep(2.5)", timeout_s=30)
    assert await one_row(cluster, node, _POSITION) == (position,)
    assert await one_row(cluster, node, "SELECT pg_last_wal_receive_lsn() > pg_last_wal_replay_lsn()") == (
        True,
    )
    assert await kind.ended(cluster, held) is None

    await cluster.lab.hosts[node].signal(signal.SIGCONT, pids=pids_of(held, "startup", node))

    async def unnoticed() -> str:
        end = await kind.ended(cluster, held)
        return "" if end is not None and end.ending is Ending.LEAKED else str(end)

    await wait_for(unnoticed, 10, "the leak to be noticed")
    healed, failed = await journal.heal_all(cluster)
    assert (len(healed), failed) == (1, [])
    assert (await one_row(cluster, node, _SESSIONS))[0] == 0
    assert await plain() == ""

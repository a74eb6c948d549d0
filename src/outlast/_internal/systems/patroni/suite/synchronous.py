"""Checks of synchronous replication and quorum commit. Source: Patroni documentation, "Replication modes"."""

from __future__ import annotations

import asyncio
from typing import Final

from outlast._internal.experiments.suites import toolkit
from outlast._internal.systems.patroni.features import STRICT_KEEPS_NAMES
from outlast._internal.systems.patroni.suite.script import (
    B_FIRST,
    ONLY_B_SYNC,
    A,
    B,
    C,
    PatroniScript,
    check,
    tagged,
)


async def _sync_standby_replaced(script: PatroniScript) -> None:
    """Patroni maintains the configured number of synchronous standbys, by priority, as standbys stop and start."""
    await script.waits_for(A, B)
    await script.cluster.stop_node(B)
    await script.waits_for(A, C)
    await script.replicates(A, C)
    await script.cluster.start_node(B)
    await script.waits_for(A, B)
    await script.cluster.configure({"synchronous_node_count": 2})
    await script.waits_for(A, B, C)
    await script.replicates(A, B, C)


async def _sync_standby_stuck(script: PatroniScript) -> None:
    """A synchronous standby that lags by more than maximum_lag_on_syncnode is replaced."""
    await script.waits_for(A, B)
    async with toolkit.injected(script.stage, "walreceiver_block", (B,)):
        await script.sql(A, "SELECT pg_logical_emit_message(true, 'outlast', repeat('x', 4000000))")
        await script.waits_for(A, C)
        await script.replicates(A, C)
    await script.have_all_rows(B)


async def _nosync(script: PatroniScript) -> None:
    """A standby with sync_priority 0 never becomes synchronous, so it is never promoted."""
    await script.cluster.stop_node(B)
    await script.keeps_leading(A)
    await script.waits_for(A)
    await script.cluster.stop_node(A)
    await script.is_not_promoted(C)


async def _commit_waits_for(script: PatroniScript, primary: str, standby: str, kind: str = "sync") -> None:
    """Check that the primary acknowledges no commit until the stopped standby is running again."""
    commit = asyncio.create_task(
        script.sql(
            primary,
            "SELECT set_config('synchronous_commit', 'on', false), pg_logical_emit_message(true, 'outlast', '')",
        )
    )
    try:
        waiting = "SELECT max(now() - query_start) > '1 s' FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
        await script.answers("a commit is waiting for a synchronous standby", primary, waiting, True)
        await script.cluster.start_node(standby)
        await script.waits_for(primary, standby, kind=kind)
    finally:
        commit.cancel()
        await asyncio.gather(commit, return_exceptions=True)
    await script.replicates(primary, standby)


async def _strict_after_failover(script: PatroniScript) -> None:
    """In strict mode, a new primary acknowledges no commits until it has a synchronous standby."""
    await script.replicates(A, B)
    await script.cluster.stop_node(A)
    await script.leads(B)
    await _commit_waits_for(script, B, A)


async def _keeps_names(script: PatroniScript, kind: str, names: str) -> None:
    await script.waits_for(A, B, kind=kind)
    await script.cluster.stop_node(A)
    await script.leads(B)
    await script.answers(f"commits wait for {names}", B, "SHOW synchronous_standby_names", names)
    follower = (
        "SELECT application_name || ' ' || sync_state FROM pg_stat_replication WHERE state = 'streaming'"
    )
    await script.answers(f"{C} is streaming asynchronously", B, follower, f"{C} async")
    await _commit_waits_for(script, B, A, kind)


async def _strict_keeps_names(script: PatroniScript) -> None:
    """In strict mode, a new primary waits for the old one by name, so a nosync standby cannot confirm commits."""
    await _keeps_names(script, "sync", f'"{A}"')


async def _strict_quorum_keeps_names(script: PatroniScript) -> None:
    """With quorum commit in strict mode, a new primary waits for the last known quorum standby by name."""
    await _keeps_names(script, "quorum", f'ANY 1 ("{A}")')


async def _quorum(script: PatroniScript) -> None:
    """Quorum commit applies configuration changes, and no standby is promoted once all have left the quorum."""
    cluster, needed = script.cluster, "SELECT left(current_setting('synchronous_standby_names'), 5)"
    await script.waits_for(A, B, C, kind="quorum")
    await script.answers("one standby must confirm each commit", A, needed, "ANY 1")
    await cluster.configure({"synchronous_mode": True})
    await script.waits_for(A, B)
    await cluster.configure({"synchronous_mode": "quorum", "synchronous_node_count": 2})
    await script.answers("both standbys must confirm each commit", A, needed, "ANY 2")
    await cluster.stop_node(B)
    await cluster.stop_node(C)
    await script.waits_for(A, kind="quorum")
    await script.replicates(A)
    await cluster.stop_node(A)
    await cluster.start_node(B)
    await script.is_not_promoted(B)
    await cluster.start_node(A)
    await script.leads(A)
    await script.have_all_rows(B)


async def _strict_quorum(script: PatroniScript) -> None:
    """A nosync standby is not in the quorum, and strict mode blocks commits while no standby is running."""
    await script.waits_for(A, B, kind="quorum")
    await script.cluster.stop_node(B)
    await script.keeps_leading(A)
    await script.answers(
        "synchronous_standby_names is still set",
        A,
        "SELECT current_setting('synchronous_standby_names') <> ''",
        True,
    )
    # A Patroni without STRICT_KEEPS_NAMES now lets any standby confirm commits, even the nosync one.
    await script.cluster.stop_node(C)
    await _commit_waits_for(script, A, B, "quorum")


_STRICT_QUORUM: Final = (
    "sync=quorum",
    "patroni.synchronous_mode_strict=true",
    # Set nofailover too: a nosync node is outside the quorum, but could still win the other nodes' votes and be
    # promoted.
    tagged("", "nosync: true, nofailover: true"),
)

CHECKS: Final = (
    check(_sync_standby_replaced, B_FIRST),
    check(_sync_standby_stuck, B_FIRST, "patroni.maximum_lag_on_syncnode=1000000"),
    check(_nosync, tagged("", "sync_priority: 0")),
    check(_strict_after_failover, "sync=strict", "nodes=2"),
    check(_quorum, B_FIRST, "sync=quorum"),
    check(_strict_quorum, *_STRICT_QUORUM),
    check(_strict_keeps_names, "sync=strict", ONLY_B_SYNC, needs=[STRICT_KEEPS_NAMES]),
    check(_strict_quorum_keeps_names, *_STRICT_QUORUM, needs=[STRICT_KEEPS_NAMES]),
)

"""Checks of replication slots across switchovers.

Source: Patroni documentation, "Dynamic Configuration Settings".
"""

from __future__ import annotations

from typing import Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.experiments.suites import toolkit
from outlast._internal.postgres.builds.chosen import postgres_of
from outlast._internal.systems.patroni.features import (
    FAILOVER_SLOTS,
    PHYSICAL_SLOT_COPIES,
    STALE_SLOTS_DROPPED,
)
from outlast._internal.systems.patroni.suite.script import (
    A,
    B,
    C,
    PatroniScript,
    check,
)

LOGICAL: Final = ("sync=off", "postgresql.parameters.wal_level=logical")
PERMANENT: Final = (
    "patroni.slots={wal: {type: physical}, changes: {type: logical, database: appdb, plugin: pgoutput}}"
)
_POSITION: Final = "coalesce(confirmed_flush_lsn, restart_lsn)"


async def has_slots(script: PatroniScript, node: str, *names: str) -> None:
    """Wait until a node has exactly these slots, not counting member slots and temporary slots."""
    query = "SELECT slot_name FROM pg_replication_slots WHERE slot_name !~ '^pg_node' AND NOT temporary ORDER BY 1"
    await script.answers(
        f"replication slots on {node}: {', '.join(names) or 'none'}", node, query, *sorted(names)
    )


async def _consume(script: PatroniScript, primary: str, slot: str) -> object:
    [lsn] = await script.sql(
        primary, f"SELECT end_lsn::text FROM pg_replication_slot_advance('{slot}', pg_current_wal_lsn())"
    )
    return lsn


async def _follows(script: PatroniScript, node: str, slot: str, lsn: object) -> None:
    query = f"SELECT {_POSITION} >= '{lsn}' FROM pg_replication_slots WHERE slot_name = '{slot}'"
    await script.answers(f"slot {slot} on {node} has reached {lsn}", node, query, True)


async def _permanent_slots(script: PatroniScript) -> None:
    """Permanent slots are copied to the standbys and keep advancing during an etcd outage and after a switchover."""

    async def in_step(primary: str, *standbys: str) -> None:
        for node in (primary, *standbys):
            await has_slots(script, node, "changes", "wal")
        await script.replicates(primary, *standbys)
        for slot in ("changes", "wal"):
            lsn = await _consume(script, primary, slot)
            for node in standbys:
                await _follows(script, node, slot, lsn)
        await _follows(script, standbys[0], standbys[1].replace("-", "_"), lsn)

    await in_step(A, B, C)
    await script.cluster.switchover(B)
    await in_step(B, A, C)
    async with toolkit.injected(
        script.stage, "dcs_kill", [member.name for member in script.cluster.spec.dcs]
    ):
        await in_step(B, A, C)


async def _ignored_slots(script: PatroniScript) -> None:
    """Patroni drops unknown replication slots unless they are listed in ignore_slots."""
    for name in ("kept", "stray"):
        await script.sql(A, f"SELECT pg_create_logical_replication_slot('{name}', 'pgoutput')")
    # Switch over and back, because Patroni caches a node's slots, and a change of role makes it reread them.
    for primary in (B, A):
        await script.cluster.switchover(primary)
        await toolkit.wait_healthy(script.stage)
        await has_slots(script, A, "kept")


async def _is_synchronised(script: PatroniScript, primary: str, standby: str) -> None:
    # Advance the primary's slot on each poll. The standby's copy of the slot stays temporary until the primary's
    # slot has moved past the copy's position.
    async def copies() -> object:
        await script.sql(
            primary, "SELECT pg_log_standby_snapshot(), pg_logical_emit_message(true, 'outlast', '')"
        )
        await _consume(script, primary, "own")
        return await script.sql(
            standby, "SELECT slot_name FROM pg_replication_slots WHERE synced AND NOT temporary"
        )

    await script.sees(f"{standby} has a synchronized copy of the slot", copies, ["own"])


async def _failover_slots(script: PatroniScript) -> None:
    """A PostgreSQL failover slot survives a restart and a switchover."""
    if postgres_of(script.cluster.spec).major < 17:
        raise UnavailableError("failover slots require PostgreSQL 17 or later")
    await script.sql(A, "SELECT pg_create_logical_replication_slot('own', 'pgoutput', failover => true)")
    await script.cluster.restart(A)
    await script.cluster.set_parameters({"hot_standby_feedback": "on", "sync_replication_slots": "on"})
    await _is_synchronised(script, A, B)
    await script.cluster.switchover(B)
    await script.replicates(B, A)
    await _follows(script, B, "own", await _consume(script, B, "own"))


async def _failover_slots_back(script: PatroniScript) -> None:
    """After a switchover, a failover slot is synchronized back to the former primary."""
    await _failover_slots(script)
    await _is_synchronised(script, B, A)
    await script.replicates(B, A)
    await _follows(script, A, "own", await _consume(script, B, "own"))


CHECKS: Final = (
    check(_permanent_slots, *LOGICAL, PERMANENT, "patroni.failsafe_mode=true", needs=[PHYSICAL_SLOT_COPIES]),
    check(_ignored_slots, *LOGICAL, "nodes=2", "patroni.ignore_slots=[{name: kept}]"),
    check(_failover_slots, *LOGICAL, "nodes=2", needs=[FAILOVER_SLOTS]),
    check(_failover_slots_back, *LOGICAL, "nodes=2", needs=[STALE_SLOTS_DROPPED]),
)

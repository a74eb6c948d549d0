"""Fault: a transaction on a standby holds a lock that replay needs, so replay waits for max_standby_streaming_delay.

Source: PostgreSQL manual, "Hot Standby", Handling Query Conflicts.
"""

from __future__ import annotations

from functools import partial
from typing import Final

from outlast._internal.base.errors import HostError
from outlast._internal.drill.faults.base import Effect, Fault, Injection
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.faults.long_transaction import LongTransaction
from outlast._internal.postgres.faults.sql_fault import rows

LOCK_TIMEOUT_S: Final = 5.0
_TABLE: Final = "information_schema.sql_parts"
"""The table to lock. Every database has it and no application uses it, so it needs no setup or cleanup."""
_EXCLUSIVE: Final = f"BEGIN; SET LOCAL synchronous_commit = local; LOCK TABLE {_TABLE}; COMMIT"
_ASLEEP: Final = "SELECT pid FROM pg_stat_activity WHERE application_name = %s AND wait_event = 'PgSleep'"
_BLOCKING: Final = """
SELECT pid FROM pg_stat_activity JOIN pg_locks USING (pid) WHERE application_name = %s AND relation IN (
    SELECT relation FROM pg_stat_activity JOIN pg_locks USING (pid) WHERE backend_type = 'startup' AND NOT granted
)
"""
"""SQL that finds the fault's session if that session blocks replay.

It joins pg_locks, because pg_blocking_pids does not see the startup process.
"""


class RecoveryConflict(LongTransaction):
    """Blocks WAL replay. The fault has taken effect when the startup process waits for the transaction's lock."""

    name = "recovery_conflict"
    about = "block WAL replay on a standby with a conflicting transaction"
    on = "one-standby"
    hold = f"BEGIN; LOCK TABLE {_TABLE} IN ACCESS SHARE MODE; SELECT pg_sleep(86400)"
    scope = Scope.STANDBY

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Lock the table on the standbys, then on the primary, as DDL would."""
        primary = (await cluster.view()).primary
        if primary is None or primary in injection.targets:
            raise HostError(
                f"{self.name} requires a running primary, and a standby as its target",
                hint="use the target one-standby",
            )
        await super().act(cluster, injection)
        await wait_for(
            partial(_without_row, cluster, injection, _ASLEEP), LOCK_TIMEOUT_S, f"a lock on {_TABLE}"
        )
        await rows(cluster, primary, _EXCLUSIVE, database=cluster.spec.database)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        if spared := await _without_row(cluster, injection, _BLOCKING):
            return Effect(False, f"WAL replay on {spared} is not blocked by the conflicting transaction")
        return Effect(
            True, f"WAL replay on {', '.join(injection.targets)} is blocked by the conflicting transaction"
        )


async def _without_row(cluster: Cluster, injection: Injection, query: str) -> str:
    """List the targets on which a query about the fault's session returns no rows, separated by commas."""
    session = (injection.details["application"],)
    return ", ".join(
        [target for target in injection.targets if not await rows(cluster, target, query, session)]
    )


FAULTS: Final[tuple[Fault, ...]] = (RecoveryConflict(),)

"""The ``cdc`` workload's consumer that uses a PostgreSQL logical subscriber.

PostgreSQL's own apply worker receives the changes, and this program acts as its operator. When the primary fails,
the program disables the subscription, and later points it at the new primary, as "Logical Replication Failover"
in the manual describes. It records the rows in the subscriber's table in order of arrival. It runs as:

    python -m outlast._internal.postgres.workloads.cdc.subscriber CONFIG.json
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

import psycopg
from psycopg import sql
from psycopg.conninfo import make_conninfo

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.base.units import format_lsn, parse_lsn
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.postgres.servers.seed import SUPERUSER
from outlast._internal.postgres.workloads.cdc.follower import (
    SILENCE_MAX_S,
    STATUS_EVERY_S,
    THE_SLOT,
    CdcFollower,
    Session,
    follow,
)
from outlast._internal.postgres.workloads.cdc.names import PUBLICATION, SLOT
from outlast._internal.results.history.changes import RowDelivered, StreamDrained, StreamEvent

SUBSCRIPTION: Final = "outlast_cdc"
# The id column is not unique, so that a duplicate reaches the checker instead of stopping the apply worker. The
# origin_lsn column records the progress of the replication origin. While the worker applies a transaction, that
# progress is still at the end of the previous transaction. A row's commit position is therefore the next row's
# origin_lsn.
_TABLE: Final = """
CREATE TABLE outlast_cdc (
    id bigint, arrival bigserial PRIMARY KEY, origin_lsn pg_lsn DEFAULT pg_replication_origin_session_progress(false)
)
"""
_SUBSCRIBE: Final = f"""
CREATE SUBSCRIPTION {SUBSCRIPTION} CONNECTION {{}} PUBLICATION {PUBLICATION}
WITH (slot_name = {SLOT}, create_slot = false, copy_data = false, enabled = false)
"""
_ORIGIN: Final = "(SELECT roname FROM pg_replication_origin)"
_ARRIVED: Final = """
SELECT arrival, id, coalesce(lead(origin_lsn) OVER (ORDER BY arrival), %s::pg_lsn)::text
FROM outlast_cdc WHERE arrival > %s ORDER BY arrival
"""
_END_WORKER: Final = "SELECT pg_terminate_backend(pid) FROM pg_stat_subscription WHERE pid IS NOT NULL"


class CdcSubscriber(CdcFollower):
    """Operates a subscription on the local server whose connection string is ``config.target``."""

    has_origin = True

    def __init__(self, config: WorkerConfig, record: Callable[[StreamEvent], object]) -> None:
        super().__init__(config, record)
        self._server: Session = psycopg.connect(config.target, passfile=config.passfile, autocommit=True)
        self._server.execute(_TABLE)
        self._is_subscribed = False
        self._arrival = 0

    def _begin(self, primary: Session) -> None:
        info, server = primary.info, self._server
        source = make_conninfo(
            host=info.host, port=info.port, dbname=info.dbname, user=SUPERUSER, passfile=self._config.passfile
        )
        if self._is_subscribed:
            server.execute(sql.SQL(f"ALTER SUBSCRIPTION {SUBSCRIPTION} CONNECTION {{}}").format(source))
        else:
            server.execute(sql.SQL(_SUBSCRIBE).format(source))
            self._is_subscribed = True
            server.execute(
                f"SELECT pg_replication_origin_advance({_ORIGIN}, %s)", [format_lsn(self._offset_lsn)]
            )
        server.execute(f"ALTER SUBSCRIPTION {SUBSCRIPTION} ENABLE")

    def _stream(self, primary: Session) -> None:
        try:
            end_lsn = self._watch(primary)
        finally:
            self._disable()
            self._collect()
        self._record(StreamDrained(end_lsn))

    def _watch(self, primary: Session) -> int:
        """Poll the replication slot until a stop is requested and the subscriber has caught up.

        Return the LSN that the subscriber had to reach. Raises psycopg.Error.
        """
        end_lsn, active_at = None, time.monotonic()
        while end_lsn is None or self._confirmed_lsn < end_lsn:
            time.sleep(STATUS_EVERY_S)
            if self._is_stopping and end_lsn is None:
                end_lsn = self._end_lsn(primary)
            slot = primary.execute(f"SELECT active, wal_status, confirmed_flush_lsn {THE_SLOT}").fetchone()
            if slot is None:
                raise psycopg.errors.UndefinedObject(f"the slot {SLOT} has been dropped")
            if slot[1] == "lost":
                raise psycopg.errors.ObjectNotInPrerequisiteState(f"the slot {SLOT} has been invalidated")
            if slot[0]:
                active_at, self._confirmed_lsn = time.monotonic(), parse_lsn(slot[2])
            elif time.monotonic() - active_at > SILENCE_MAX_S:
                raise psycopg.OperationalError(f"the subscriber did not connect for {SILENCE_MAX_S:g} s")
        return end_lsn

    def _disable(self) -> None:
        """Stop the apply worker. Raises TimeoutError.

        A worker that kept running could apply more rows from the current connection. Those rows would be recorded
        as if the next connection had delivered them.
        """
        self._server.execute(f"ALTER SUBSCRIPTION {SUBSCRIPTION} DISABLE")
        deadline = time.monotonic() + scaled(SILENCE_MAX_S)
        while self._server.execute(_END_WORKER).fetchall():
            if time.monotonic() > deadline:
                raise TimeoutError("timed out waiting for the subscriber's apply worker to stop")
            time.sleep(STATUS_EVERY_S / 10)

    def _collect(self) -> None:
        """Record the rows that arrived in this session, and set the offset to the replication origin's position."""
        query = f"SELECT pg_replication_origin_progress({_ORIGIN}, false)::text"
        ((origin,),) = self._server.execute(query).fetchall()
        for arrival, value, lsn in self._server.execute(_ARRIVED, [origin, self._arrival]).fetchall():
            self._record(RowDelivered(value, parse_lsn(lsn)))
            self._arrival = arrival
        self._offset_lsn = parse_lsn(origin)


if __name__ == "__main__":
    follow(CdcSubscriber, Path(sys.argv[1]))

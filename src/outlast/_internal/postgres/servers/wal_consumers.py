"""Distinguishes standbys from other clients in pg_stat_replication. Find standbys only through this module.

A standby reports a replay position. pg_receivewal, which Barman also uses, never reports one, whatever its
application_name is. A logical consumer reports one, but is connected to a database. A user without pg_monitor
sees only names, slots and databases.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

_KIND: Final = """
CASE WHEN EXISTS (SELECT FROM pg_stat_activity a WHERE a.pid = w.pid AND a.datid IS NOT NULL) THEN 'logical'
     WHEN w.replay_lsn IS NOT NULL THEN 'standby'
     WHEN w.state = 'backup' OR w.application_name IN ('pg_basebackup', 'barman_streaming_backup') THEN 'backup'
     WHEN w.write_lsn IS NOT NULL
       OR w.application_name IN ('pg_receivewal', 'pg_receivexlog', 'barman_receive_wal') THEN 'archiver'
     WHEN w.state IS NULL THEN 'hidden'
     ELSE 'silent' END"""

SENDERS: Final = f"(SELECT w.*, {_KIND} AS kind FROM pg_stat_replication w)"
"""SQL for pg_stat_replication with an added column, ``kind``.

Its value is ``standby``, ``hidden`` if this user cannot see the row's details, or a key of ``CONSUMERS``.
"""

STANDBYS: Final = f"(SELECT * FROM {SENDERS} AS senders WHERE kind IN ('standby', 'hidden', 'silent'))"
"""SQL for the rows that are or may be standbys.

It includes ``silent`` clients, because a standby that has just connected has not reported a position yet.
"""

CONSUMERS: Final[Mapping[str, str]] = {
    "archiver": "a WAL archiver",
    "backup": "a base backup",
    "logical": "a logical consumer",
    "silent": "a replication client that has not reported a WAL position",
}
"""A description of each kind of replication client that does not count as a failover candidate."""

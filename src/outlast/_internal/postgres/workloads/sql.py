"""The interface between PostgreSQL workloads and clients: the columns that identify a node, and optional protocols."""

from __future__ import annotations

from collections.abc import Sequence
from typing import ClassVar, Final, NamedTuple, Protocol, runtime_checkable

from outlast._internal.postgres.servers.dsn import SERVER_ADDRESS
from outlast._internal.postgres.servers.start_time import SERVER_START

_NODE: Final = f"coalesce(current_setting('outlast.node', true), {SERVER_ADDRESS} || {SERVER_START})"

SERVED_BY: Final = (
    f"pg_current_wal_insert_lsn(), left(pg_walfile_name(pg_current_wal_insert_lsn()), 8) || {_NODE}"
)
"""SQL for two result columns that give the WAL position, the timeline and the node that served a write.

Each write requests these columns, because a pooler or load balancer can move a connection to another
server without the client noticing. The columns cost about a microsecond.

On a direct connection, asking at the first write would be enough. Only a primary writes, and a primary keeps its
timeline until it stops, which ends the connection. Asking earlier would not be enough, because a connection to a
standby survives the standby's promotion.

The timeline is the first eight digits of the WAL file name. ``pg_control_checkpoint()`` is not used, because it reads
a file, and after a promotion it shows the old timeline until the next checkpoint.

The node is the value of ``outlast.node``, which Outlast sets on each lab server. An external server lacks that
setting unless the connection sets it. Such a server returns its address and start time instead.

The position is that of the row's WAL record, or slightly later. The commit record follows it.
"""

READ_BY: Final = (
    "CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_insert_lsn() END, "
    "CASE WHEN pg_is_in_recovery() THEN '00000000' "
    "ELSE left(pg_walfile_name(pg_current_wal_insert_lsn()), 8) END "
    f"|| {_NODE}"
)
"""The equivalent of ``SERVED_BY`` for a read, which a standby may serve.

A standby returns its replay position and timeline 0, which means unknown, because a server in recovery does not
reveal its timeline to an ordinary user.
"""

PLAIN_READ_BY: Final = f"NULL::pg_lsn, '00000000' || {_NODE}"
"""Like ``READ_BY``, but with only the node: the WAL position is NULL and the timeline is 0.

Use it for a read that a proxy must route as it would route an application's read. The functions that return the
position and the timeline are volatile, and Pgpool-II sends a query with a volatile function to the primary.
"""


class TxnStep(NamedTuple):
    """One statement of a transaction.

    Attributes:
        sql: The statement. A result row starts with the two columns of ``SERVED_BY``, ``READ_BY`` or ``PLAIN_READ_BY``.
            An optional third column is the value that the statement read.
        params: The statement's parameters, as text.
        needed: Whether the statement must return a row. If it returns none, the transaction is aborted and
            recorded as failed.
    """

    sql: bytes
    params: Sequence[bytes]
    needed: bool = False


@runtime_checkable
class SendsSql(Protocol):
    """A workload that sends SQL. ``SqlWorkload`` documents these attributes."""

    name: ClassVar[str]
    setup: ClassVar[tuple[str, ...]]
    statement: ClassVar[str]
    tables: ClassVar[tuple[str, ...]]
    values_sql: ClassVar[str]


@runtime_checkable
class Paced(Protocol):
    """A workload that schedules its operations itself, instead of spacing them evenly."""

    @property
    def rate_per_s(self) -> float:
        """The default average number of operations per second. A different rate scales the schedule."""
        ...

    def due_s(self, number: int) -> float:
        """Return when an operation is due, in seconds since the start. ``number`` counts from 0 over all clients."""
        ...


@runtime_checkable
class Audited(Protocol):
    """A workload whose rows are compared one by one with their acknowledged contents."""

    @property
    def rows_sql(self) -> str:
        """A query that returns each table row as several consecutive bigints in one column, for the row checker."""
        ...


@runtime_checkable
class NeedsSuperuser(Protocol):
    """A workload whose tables depend on something that only a superuser can create."""

    @property
    def superuser_setup(self) -> tuple[str, ...]:
        """SQL statements, run as the superuser before ``setup``."""
        ...


@runtime_checkable
class OnReadOnly(Protocol):
    """A workload with dedicated clients on each read-only node, or on each standby if there are no such nodes."""

    @property
    def pinned_to_read_only(self) -> bool:
        """A marker that identifies this protocol. It is always True."""
        ...

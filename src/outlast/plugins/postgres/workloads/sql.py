"""What PostgreSQL's clients and workloads agree on: the columns that name a node, and what a workload may declare."""

from __future__ import annotations

from collections.abc import Sequence
from typing import ClassVar, Final, NamedTuple, Protocol, runtime_checkable

from outlast.plugins.postgres.servers.dsn import _SERVER_START, SERVER_ADDRESS

_NODE: Final = f"coalesce(current_setting('outlast.node', true), {SERVER_ADDRESS} || {_SERVER_START})"

SERVED_BY: Final = (
    f"pg_current_wal_insert_lsn(), left(pg_walfile_name(pg_current_wal_insert_lsn()), 8) || {_NODE}"
)
"""The two columns by which a reply says where, on which timeline and by which node it was served.

They are asked for in every statement, not once a connection. For a direct connection once would do: only a
server outside recovery writes, its timeline is fixed until it stops, and stopping ends the connection (a
connection that a standby opened read-only survives its promotion, so even then "once" is once *it wrote*).
But a pooler or balancer moves a connection between servers unseen, and the price is about a microsecond:
``outlast.node``, a setting that each server is given, is a look-up, and the first eight digits of a WAL
file name are the timeline on which this very server inserts. ``pg_control_checkpoint()`` is no substitute: it
reads a file, and after a promotion shows the old timeline until the next checkpoint.

A server that is not ours lacks that setting unless the connection brings it, and gives its address and start time.

The position is that of the row's own record or a little later; its commit record follows.
"""

READ_BY: Final = (
    "CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_insert_lsn() END, "
    "CASE WHEN pg_is_in_recovery() THEN '00000000' "
    "ELSE left(pg_walfile_name(pg_current_wal_insert_lsn()), 8) END "
    f"|| {_NODE}"
)
"""``SERVED_BY`` for a read that a standby may serve too: how far it had replayed, and timeline 0, unknown,
since a server in recovery does not tell an ordinary user which timeline it is on."""


class TxnStep(NamedTuple):
    """One statement of a transaction, its parameters as text.

    Its result's first two columns are ``SERVED_BY`` or ``READ_BY``, a third one is what it read. needed: whether
    the transaction is given up, and certainly did not happen, when there is no row.
    """

    sql: bytes
    params: Sequence[bytes]
    needed: bool = False


@runtime_checkable
class SendsSql(Protocol):
    """The statements of a workload, which ``SqlWorkload`` describes."""

    name: ClassVar[str]
    setup: ClassVar[tuple[str, ...]]
    statement: ClassVar[str]
    tables: ClassVar[tuple[str, ...]]
    values_sql: ClassVar[str]


@runtime_checkable
class Paced(Protocol):
    """A workload whose ops are due in a rhythm of their own, not evenly."""

    @property
    def rate_per_s(self) -> float:
        """Ops a second on average, when nobody asks for another rate; another one stretches the rhythm."""
        ...

    def due_s(self, number: int) -> float:
        """Return when op number 0, 1, … of all clients together is due, in seconds since the start."""
        ...


@runtime_checkable
class Audited(Protocol):
    """A workload whose rows are compared one by one with what was acknowledged of each."""

    @property
    def rows_sql(self) -> str:
        """A query of one bigint column that lists every row, several numbers each, as its checker reads them."""
        ...


@runtime_checkable
class NeedsSuperuser(Protocol):
    """A workload whose tables need something that only the superuser may make."""

    @property
    def superuser_setup(self) -> tuple[str, ...]:
        """SQL statements, run as the superuser before ``setup``."""
        ...


@runtime_checkable
class OnReadOnly(Protocol):
    """A workload that runs on each read-only node, or each standby where there are none, by clients of its own."""

    @property
    def pinned_to_read_only(self) -> bool:
        """True."""
        ...

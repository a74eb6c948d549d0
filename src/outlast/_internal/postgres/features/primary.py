"""The connection to the primary that is used to check features such as synchronous replication and WAL archiving."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Final

import psycopg

from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.postgres.servers.restricted_functions import allowed_rows
from outlast._internal.postgres.servers.views import Connection, within
from outlast._internal.postgres.servers.wal_consumers import STANDBYS

TIMEOUT_S: Final = 5.0
_DENIALS: Final = (
    psycopg.errors.InsufficientPrivilege,
    psycopg.errors.UndefinedFunction,
    psycopg.errors.FeatureNotSupported,
)


@dataclass(frozen=True, slots=True)
class PrimarySession:
    """A connection to the primary. Its methods raise psycopg.Error or TimeoutError.

    Attributes:
        synchronous_commit: The value of this setting in the clients' sessions, if it is known to differ from the
            server's configuration. Otherwise "".
        may_switch_wal: Whether a check may force a switch to a new WAL segment to test archiving. It is False if
            nothing may be changed on the servers.
    """

    name: str
    connection: Connection
    spec: ClusterSpec
    synchronous_commit: str
    may_switch_wal: bool

    @property
    def members(self) -> tuple[str, ...]:
        """The names of all of the cluster's members."""
        return tuple(member.name for member in self.spec.members())

    async def rows(self, query: str) -> list[tuple[Any, ...]]:
        """Return a query's rows."""
        return await within(self.connection, allowed_rows(self.connection, query), scaled(TIMEOUT_S))

    async def rows_if_permitted(self, query: str) -> list[tuple[Any, ...]]:
        """Return a query's rows, or [] if the server denies or does not support it."""
        try:
            return await self.rows(query)
        except _DENIALS:
            return []

    async def standby_count(self) -> int:
        """Return how many standbys are connected to the primary."""
        ((count,),) = await self.rows(f"SELECT count(*) FROM {STANDBYS} AS standbys")
        return int(count)

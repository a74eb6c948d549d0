"""Logical replication of the application's database between two servers of different major versions.

A server that runs *aside* has no cluster manager and listens on ``ASIDE_PORT``, which clients do not use.
Source: PostgreSQL manual, "Upgrading Data via Replication" and "Logical Replication", "Restrictions".
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec
from outlast._internal.base.errors import ClusterError
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.servers.bootstrap import literal
from outlast._internal.postgres.servers.seed import SUPERUSER
from outlast._internal.postgres.servers.server import PostgresServer, conninfo
from outlast._internal.postgres.servers.settings import POSTGRES_PORT, hba_lines, own_parameters

NAME: Final = "outlast_upgrade"
"""The name of the publication, the slot and the subscription."""
ASIDE_PORT: Final = POSTGRES_PORT + 1
STEP_TIMEOUT_S: Final = 60.0
COPY_TIMEOUT_S: Final = 900.0
_SCHEMA_FILE: Final = "schema.sql"
_THE_SLOT: Final = f"FROM pg_replication_slots WHERE slot_name = '{NAME}'"
_TIMELINE: Final = "SELECT ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int"
_SEQUENCES: Final = """
SELECT format('SELECT setval(%L, %s);', format('%I.%I', schemaname, sequencename), last_value)
FROM pg_sequences WHERE last_value IS NOT NULL
"""
NOT_REPLICATED: Final = """
SELECT 'the database ' || datname FROM pg_database
WHERE NOT datistemplate AND datname NOT IN ('postgres', current_database())
UNION ALL (SELECT 'large objects' FROM pg_largeobject_metadata LIMIT 1)
UNION ALL SELECT 'changes to ' || oid::regclass || ', which is unlogged or has no replica identity' FROM pg_class
WHERE relkind = 'r' AND oid >= 16384 AND relpersistence <> 't' AND (relpersistence = 'u' OR
    (relreplident <> 'f' AND pg_get_replica_identity_index(oid) IS NULL))
"""
"""SQL for the databases, large objects and tables that the publication would miss. User OIDs start at 16384."""


@dataclass(frozen=True, slots=True)
class LogicalPeer:
    """One of the two servers in a logical replication. All methods raise ClusterError."""

    spec: ClusterSpec
    node: NodeSpec
    server: PostgresServer

    async def ask(self, sql: str) -> str:
        """Run SQL in the application's database on this server, and return the output."""
        return await self.server.ask(self.node.address, sql, STEP_TIMEOUT_S, database=self.spec.database)

    async def timeline(self) -> int:
        """Return the timeline that this server writes to."""
        return int(await self.ask(_TIMELINE))

    async def start_aside(self, timeline: int = 0) -> LogicalPeer:
        """Start a stopped server on ``ASIDE_PORT``, without its cluster manager, and return the peer for that port.

        The server is first promoted repeatedly, until its timeline is at least ``timeline``.
        """
        peer = replace(self, server=replace(self.server, port=ASIDE_PORT))
        server = peer.server
        await server.configure(own_parameters(self.spec, self.node), hba_lines(self.spec))
        for _promotion in range(
            int((await server.control_data())["Latest checkpoint's TimeLineID"]), timeline
        ):
            await server.host.put("data/standby.signal", b"")
            await server.start(STEP_TIMEOUT_S)
            await server.promote(STEP_TIMEOUT_S)
            await server.stop(STEP_TIMEOUT_S)
        await server.start(STEP_TIMEOUT_S)
        return peer

    async def copy_schema(self, source: LogicalPeer) -> None:
        """Copy the schema of the source's database, without any rows."""
        left_out = ("--schema-only", "--no-publications", "--no-subscriptions")
        dump = ("pg_dump", *left_out, "-f", _SCHEMA_FILE, "-d", source.dsn)
        await self.server.utility(*dump, timeout_s=STEP_TIMEOUT_S)
        restore = ("psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-f", _SCHEMA_FILE, "-d", self.dsn)
        await self.server.utility(*restore, timeout_s=STEP_TIMEOUT_S)

    @property
    def dsn(self) -> str:
        """The server's connection string, without a password."""
        return conninfo(self.node.address, self.server.port, SUPERUSER, dbname=self.spec.database)

    async def subscribe(self, source: LogicalPeer, *, copy_data: bool) -> None:
        """Subscribe to all tables of ``source``.

        The subscription tries both the normal port and ``ASIDE_PORT``, because the source listens on ``ASIDE_PORT``
        while it runs without its cluster manager. With ``copy_data``, wait until every table has been copied.
        """
        await source.ask(f"CREATE PUBLICATION {NAME} FOR ALL TABLES")
        address, passfile = source.node.address, str(self.server.passfile)
        dsn = conninfo(
            f"{address},{address}",
            f"{POSTGRES_PORT},{ASIDE_PORT}",
            SUPERUSER,
            dbname=self.spec.database,
            passfile=passfile,
        )
        await self.ask(
            f"CREATE SUBSCRIPTION {NAME} CONNECTION {literal(dsn)} PUBLICATION {NAME} WITH (copy_data = {copy_data})"
        )
        copying = (
            "SELECT srrelid::regclass || ' is being copied' FROM pg_subscription_rel WHERE srsubstate <> 'r'"
        )
        await wait_for(
            lambda: self.ask(copying), COPY_TIMEOUT_S, f"{self.node.name} to finish copying all tables"
        )

    async def wait_for_subscriber(self) -> None:
        """Wait until the subscriber has confirmed all WAL that this server has flushed so far."""
        end = await self.ask("SELECT pg_current_wal_flush_lsn()")

        async def unmet() -> str:
            behind = await self.ask(f"SELECT {literal(end)}::pg_lsn - confirmed_flush_lsn {_THE_SLOT}")
            if not behind:
                raise ClusterError(f"the slot {NAME} on {self.node.name} no longer exists")
            return f"the subscriber is {int(behind):,} bytes behind" if int(behind) > 0 else ""

        await wait_for(unmet, STEP_TIMEOUT_S, f"the subscriber of {self.node.name} to catch up")

    async def copy_sequences(self, source: LogicalPeer) -> None:
        """Set every sequence to its value on ``source``, because logical replication does not copy sequences."""
        if statements := await source.ask(_SEQUENCES):
            await self.ask(statements)

    async def unsubscribe(self) -> None:
        """Drop the subscription, if it exists, without contacting the publisher."""
        if await self.ask(f"SELECT 1 FROM pg_subscription WHERE subname = '{NAME}'"):
            await self.ask(
                f"SET synchronous_commit = local; ALTER SUBSCRIPTION {NAME} DISABLE;"
                f" ALTER SUBSCRIPTION {NAME} SET (slot_name = NONE); DROP SUBSCRIPTION {NAME}"
            )

    async def unpublish(self) -> None:
        """Drop the publication and the slot, if they exist."""
        await self.ask(f"SET synchronous_commit = local; DROP PUBLICATION IF EXISTS {NAME}")

        async def in_use() -> str:
            await self.ask(f"SELECT pg_terminate_backend(active_pid) {_THE_SLOT} AND active")
            await self.ask(f"SELECT pg_drop_replication_slot(slot_name) {_THE_SLOT} AND NOT active")
            return await self.ask(f"SELECT 'it is in use' {_THE_SLOT}")

        await wait_for(in_use, STEP_TIMEOUT_S, f"the slot {NAME} on {self.node.name} to be dropped")

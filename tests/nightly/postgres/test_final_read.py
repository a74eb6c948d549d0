"""The final read of a real server."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock, create_autospec

import psycopg
import pytest
from benchmarks.bare_postgres import Server

from outlast._internal.base.errors import ClusterError
from outlast._internal.lab.interfaces.base import HasServers
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.clients import sql_final_read

pytestmark = pytest.mark.lab


async def test_nothing_is_read_while_a_commit_waits_for_its_standby(
    postgres: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Such a commit may be visible on a standby and not yet on the primary, so that the nodes would seem to differ."""
    postgres.query("ALTER SYSTEM SET synchronous_standby_names = 'nobody'")
    postgres.query("SELECT pg_reload_conf()")
    monkeypatch.setattr(sql_final_read, "STALLED_S", 0.1)
    cluster = create_autospec(HasServers, instance=True)
    cluster.spec = SimpleNamespace(database="postgres", nodes=())
    cluster.view = AsyncMock(return_value=SimpleNamespace(primary="n1"))
    waiting = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'"

    async def commit_waits() -> str:
        return "" if postgres.query(waiting) else "none does"

    async with await psycopg.AsyncConnection.connect(postgres.dsn, autocommit=True) as writer:

        async def write() -> None:
            while True:  # commits go through until the server has read its new setting
                await writer.execute("SELECT pg_logical_emit_message(true, 'x', 'x')")

        writing = asyncio.create_task(write())
        try:
            await wait_for(commit_waits, 20, "a commit that waits")
            cluster.connect.return_value = await psycopg.AsyncConnection.connect(
                postgres.dsn, autocommit=True
            )
            with pytest.raises(
                ClusterError, match="1 commit is still waiting on n1, and no synchronous standby"
            ):
                await sql_final_read.SqlFinalRead(cluster, []).read()
        finally:
            postgres.query(f"SELECT pg_terminate_backend({writer.info.backend_pid})")
            await asyncio.gather(writing, return_exceptions=True)

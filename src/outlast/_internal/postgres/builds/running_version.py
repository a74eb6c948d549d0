"""The version of PostgreSQL that a cluster's primary reports."""

from __future__ import annotations

import contextlib
from typing import Final

import psycopg

from outlast._internal.lab.interfaces.base import Cluster, HasPrimary, HasServers
from outlast._internal.results.report.postgresql_version import RAN

ASK_TIMEOUT_S: Final = 5.0


async def running_version(cluster: Cluster) -> dict[str, str]:
    """Return the primary's version under the key that a run records it with, or {} if no primary responds."""
    if isinstance(cluster, HasServers) and isinstance(cluster, HasPrimary):
        with contextlib.suppress(psycopg.Error, OSError, TimeoutError):
            if (node := await cluster.primary()) is not None:
                async with await cluster.connect(node, timeout_s=ASK_TIMEOUT_S) as connection:
                    row = await (await connection.execute(b"SHOW server_version")).fetchone()
                    return {RAN: str(row[0]) if row is not None else "?"}
    return {}

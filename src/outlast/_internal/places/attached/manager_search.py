"""Finds the cluster manager of the servers that are being attached.

It warns if a manager seems to exist but cannot be reached.
"""

from __future__ import annotations

import contextlib
import functools
import logging
from collections.abc import Sequence
from typing import Final

import psycopg

from outlast._internal.base.errors import ClusterError
from outlast._internal.lab.interfaces.base import NodeView
from outlast._internal.places.attached.managers import ATTACHMENTS, Discovered
from outlast._internal.postgres.servers.any_encoding import open_connection
from outlast._internal.postgres.servers.remote_probe import CONNECT_TIMEOUT_S, LOOK_TIMEOUT_S, is_local
from outlast._internal.postgres.servers.views import fetch_within

LOG: Final = logging.getLogger("outlast.plugins.attached.manager_search")


async def ask_host(address: str, found: Discovered) -> None:
    """Look for each known cluster manager at ``address``. The first one that answers fills in ``found``."""
    for manager in ATTACHMENTS.values():
        with contextlib.suppress(ClusterError):
            await manager.ask_host(address, found)
        if found.manager == manager.name:
            return


async def ask_beside_servers(nodes: Sequence[NodeView], found: Discovered) -> None:
    """Look for a cluster manager on each remote server's machine. Record the first one that lists that server."""
    for node in nodes:
        if not node.port or is_local(node.address):
            continue
        asked = Discovered(tls=found.tls)
        await ask_host(node.address, asked)
        found.unreachable = found.unreachable or asked.unreachable
        if any((member.host, member.port) == (node.address, node.port) or member.name == node.name
               for member in asked.members):  # fmt: skip
            found.manager, found.name, found.outage_s = asked.manager, asked.name, asked.outage_s
            found.members = asked.members
            return


async def report_missed_manager(dsn: str | None, found: Discovered) -> None:
    """Warn if a cluster seems to have a manager although none was found.

    Raises ClusterError instead if the user gave certificates for a manager's API.

    Args:
        dsn: The connection string of one of the cluster's servers.
    """
    reason = await _sign_of_manager(dsn, found.unreachable) if dsn else ""
    reason = reason or found.unreachable
    if found.tls:
        raise ClusterError(f"cannot reach a cluster manager API over HTTPS: {reason or 'add its URL'}")
    if reason:
        _warn_once(
            f"{reason}. Until then, the cluster is attached with `manager: none`, and switchover is unavailable"
        )


async def _sign_of_manager(dsn: str, unreachable: str) -> str:
    """Return a message if a query on the server suggests that a known cluster manager runs it, or else "".

    The message names the manager, and explains how to let Outlast reach it.
    """
    with contextlib.suppress(psycopg.Error, OSError):
        connecting = open_connection(dsn, connect_timeout=CONNECT_TIMEOUT_S, autocommit=True)
        async with await connecting as connection:
            for manager in ATTACHMENTS.values():
                if manager.sign and await fetch_within(connection, manager.sign, LOOK_TIMEOUT_S):
                    return f"{manager.name} appears to manage these servers: {unreachable or manager.how_to_reach}"
    return ""


@functools.cache
def _warn_once(message: str) -> None:
    """Log each warning only once, because a Compose project is rediscovered every second while it starts."""
    LOG.warning("warning: %s", message)

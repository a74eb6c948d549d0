"""Discovers the servers behind a user's Pgpool-II."""

from __future__ import annotations

import re

from outlast._internal.places.attached.live_configuration import LiveConfiguration
from outlast._internal.places.attached.managers import (
    Discovered,
    ListedMember,
    ManagerAccess,
    ManagerAttachment,
)
from outlast._internal.postgres.servers.remote_probe import LOOK_TIMEOUT_S
from outlast._internal.postgres.servers.views import Connection, fetch_within


class PgpoolAttachment(ManagerAttachment):
    """Discovers the backends with ``SHOW pool_nodes``, which any client may run."""

    name = "pgpool"

    async def ask_server(self, connection: Connection, dsn: str, found: Discovered) -> None:
        """Record in ``found`` that the backends are the cluster's members, and that clients connect through Pgpool-II.

        A plain PostgreSQL server rejects ``SHOW pool_nodes``, so this fails without Pgpool-II.
        """
        backends = await fetch_within(connection, "SHOW pool_nodes", LOOK_TIMEOUT_S)
        found.members = [
            ListedMember(f"backend-{number}", host, int(port), False) for number, host, port, *_ in backends
        ]
        found.name, found.clients = self.name, dsn

    async def read_configuration(
        self, access: ManagerAccess, primary: Connection, live: LiveConfiguration
    ) -> None:
        """Assume that Pgpool-II is the manager if the cluster was discovered through it and has no other manager."""
        is_listed = all(re.fullmatch(r"backend-\d+", name) for name in access.places)
        if access.clients and is_listed and not live.system:
            live.system, live.is_certain = self.name, False
            live.unseen[self.name,] = (
                "Pgpool-II's health check settings could not be read, so the lab uses its defaults; add your "
                "pgpool.conf"
            )

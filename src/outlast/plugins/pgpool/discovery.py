"""Finds the servers behind a user's Pgpool-II."""

from __future__ import annotations

from outlast.plugins.attached.managers import Discovered, ListedMember, ManagerAttachment
from outlast.plugins.postgres.servers.sighting import LOOK_TIMEOUT_S
from outlast.plugins.postgres.servers.views import Connection, fetch_within


class PgpoolAttachment(ManagerAttachment):
    """Pgpool-II lists its backends to any client."""

    name = "pgpool"

    async def ask_server(self, connection: Connection, dsn: str, found: Discovered) -> None:
        """Add the backends, and Pgpool-II as the clients' route. A plain server refuses the statement."""
        backends = await fetch_within(connection, "SHOW pool_nodes", LOOK_TIMEOUT_S)
        found.members = [
            ListedMember(f"backend-{number}", host, int(port), False) for number, host, port, *_ in backends
        ]
        found.name, found.clients = self.name, dsn

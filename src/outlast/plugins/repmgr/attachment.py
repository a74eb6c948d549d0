"""Finds the nodes of a user's repmgr cluster."""

from __future__ import annotations

from typing import Final

from psycopg.conninfo import conninfo_to_dict

from outlast.plugins.attached.managers import Discovered, ListedMember, ManagerAttachment
from outlast.plugins.postgres.servers.sighting import LOOK_TIMEOUT_S
from outlast.plugins.postgres.servers.views import Connection, fetch_within

_HAS_REPMGR: Final = "SELECT 1 FROM pg_extension WHERE extname = 'repmgr'"
_REPMGR_NODES: Final = """
SELECT node_name, conninfo, type = 'primary' FROM repmgr.nodes WHERE active AND type <> 'witness' ORDER BY node_id
"""


class RepmgrAttachment(ManagerAttachment):
    """repmgr lists its nodes in its own database. Only its command line can move the primary."""

    name = "repmgr"

    async def ask_server(self, connection: Connection, dsn: str, found: Discovered) -> None:
        """Add the active nodes, if this database has the extension."""
        if await fetch_within(connection, _HAS_REPMGR, LOOK_TIMEOUT_S):
            nodes = await fetch_within(connection, _REPMGR_NODES, LOOK_TIMEOUT_S)
            found.members = [_member(*node) for node in nodes]


def _member(name: str, conninfo: str, leads: bool) -> ListedMember:
    place = conninfo_to_dict(conninfo)
    return ListedMember(name, str(place.get("host") or name), int(place.get("port") or 5432), leads)

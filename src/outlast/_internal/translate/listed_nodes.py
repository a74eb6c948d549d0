"""Converts the servers that a proxy's configuration lists into nodes of the cluster that is being imported."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from outlast._internal.base.config.importers.base import At
from outlast._internal.deployment.formats.addresses import LOOPBACK
from outlast._internal.translate.draft import Draft, DraftNode


@dataclass(frozen=True, slots=True)
class ListedServer:
    """A server in one of a proxy's lists.

    ``port`` may be None if the listed port is not PostgreSQL's, such as a pooler's.
    """

    at: At
    name: str
    host: str
    port: int | None


def listed_nodes(draft: Draft, lists: Sequence[Sequence[ListedServer]]) -> dict[ListedServer, DraftNode]:
    """Return the node for each server. A new node is added to ``draft``, the cluster that is being imported.

    If one list has the same host with two ports, these are two nodes. Two different hosts are also two nodes, even
    if the proxy gives them the same name.
    """
    servers = [server for listed in lists for server in listed]
    shared = {
        server.host
        for listed in lists
        for server in listed
        if any(other.host == server.host and other.port != server.port for other in listed)
    }

    def place(server: ListedServer) -> str:
        is_shared = server.host in shared and server.host not in LOOPBACK
        return f"{server.host}:{server.port}" if is_shared else server.host

    nodes = {}
    for server in servers:
        is_reused = any(other.name == server.name and place(other) != place(server) for other in servers)
        name = server.name if server.name and not is_reused else ""
        if not name and server.host[:1].isalpha() and server.host not in (*shared, *LOOPBACK):
            name = server.host
        nodes[server] = draft.node(name, place(server), server.port, server.at)
    return nodes

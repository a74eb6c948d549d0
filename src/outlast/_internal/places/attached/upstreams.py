"""Finds the attached standbys that may stream from a server that is not attached.

Such a server can have logical slots that Outlast cannot see. A standby's upstream counts as attached if the standby
connects to an attached node's address, or if an attached node lists it under a name or an address of its own.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from outlast._internal.places.attached.spec import AttachedNode
from outlast._internal.postgres.servers.wal_consumers import STANDBYS

# Without pg_monitor, the addresses, the status and the connection string are NULL.
LINKS: Final = f"""
SELECT 'server', host(inet_server_addr()), current_setting('port')::int, current_setting('cluster_name')
UNION ALL
SELECT 'sender', host(client_addr), 0, application_name FROM {STANDBYS} AS standby
UNION ALL
SELECT 'receiver', sender_host, sender_port, substring(conninfo FROM '(?:^| )application_name=([^ ]+)')
FROM pg_stat_wal_receiver WHERE coalesce(status, 'streaming') = 'streaming'
"""


@dataclass(slots=True)
class _NodeLinks:
    """What a node reports about its replication connections.

    Attributes:
        addresses: The hosts and ports at which it listens.
        labels: The names and hosts under which its upstream may list it.
        downstream_labels: The names and hosts of the standbys that it feeds.
        upstream: The host and port that it streams from, or None. They are NULL if the user may not see them.
    """

    addresses: set[tuple[str, int]] = field(default_factory=set)
    labels: set[str] = field(default_factory=set)
    downstream_labels: set[str] = field(default_factory=set)
    upstream: tuple[str | None, int | None] | None = None


def nodes_with_unknown_upstream(
    nodes: Sequence[AttachedNode], rows_by_node: Mapping[str, Sequence[tuple[Any, ...]]]
) -> list[str]:
    """Return the names of the standbys whose upstream cannot be identified, given each node's rows of ``LINKS``."""
    links = {node.name: _read_links(node, rows_by_node.get(node.name, ())) for node in nodes}
    unknown = []
    for name, standby in links.items():
        others = [other for other in links.values() if other is not standby]
        if standby.upstream and not _is_fed_by(standby, others):
            unknown.append(name)
    return unknown


def _read_links(node: AttachedNode, rows: Sequence[tuple[Any, ...]]) -> _NodeLinks:
    links = _NodeLinks(
        {(node.host, node.port), (node.address, node.port)}, {node.name, node.host, node.address}
    )
    for kind, host, port, name in rows:
        labels = {host, name} - {None, ""}
        if kind == "server":
            links.addresses |= {(host or node.host, port), (node.address, port)}
            links.labels |= labels
        elif kind == "sender":
            links.downstream_labels |= labels
        else:
            links.upstream = (host, port)
            links.labels |= labels - {host}
    return links


def _is_fed_by(standby: _NodeLinks, others: Sequence[_NodeLinks]) -> bool:
    if any(standby.upstream in other.addresses for other in others):
        return True
    # The standby may connect to a name or a virtual address that only the cluster's hosts know.
    own_labels = standby.labels.difference(*(other.labels for other in others))
    return any(own_labels & other.downstream_labels for other in others)

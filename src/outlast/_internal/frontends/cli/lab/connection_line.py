"""Builds the command line with which the user's own psql can connect to a lab."""

from __future__ import annotations

import os
import shlex
from collections.abc import Sequence

from outlast._internal.lab.hosts import certificates
from outlast._internal.lab.hosts.ports import CONTAINER_PORTS
from outlast._internal.lab.interfaces.base import Cluster, ClusterView, HasServers
from outlast._internal.lab.interfaces.sealed_hosts import entry_ports

_SERVERS = ("primary", "standby", "read-only")


def connection_lines(cluster: Cluster, view: ClusterView, proxy_ports: Sequence[int] = ()) -> list[str]:
    """Return lines that show how to connect to the primary and how to get the passwords.

    The result is empty if the lab has no PostgreSQL server with a published port.

    The printed command lists several ports, and libpq tries them until it finds a server that accepts writes. The
    command therefore still works after a failover.

    Args:
        proxy_ports: The published ports to connect through, instead of those of the servers.
    """
    ports = [str(node.published_port) for node in view.nodes if node.role in _SERVERS and node.published_port]
    if not isinstance(cluster, HasServers) or not ports:
        return []
    ports = list(map(str, proxy_ports or entry_ports(cluster.lab))) or ports
    spec = cluster.spec
    settings = {
        "host": ",".join(["127.0.0.1"] * len(ports)),
        "port": ",".join(ports),
        "user": spec.user,
        "dbname": spec.database,
    }
    if not proxy_ports:  # a proxy finds the primary itself
        settings["target_session_attrs"] = "read-write"
    conninfo = " ".join(f"{name}={value}" for name, value in settings.items())
    files = {
        "passfile": str(cluster.credentials.passfile),
        **certificates.libpq_parameters(cluster.lab.folder),
    }
    notes = []
    if os.environ.get(CONTAINER_PORTS):  # the user connects from outside, where these files do not exist
        files = {}
        notes.append("ports:     your machine reaches only those that the container publishes (docker ps)")
    variables = "".join(f"PG{name.upper()}={shlex.quote(value)} " for name, value in files.items())
    return [
        f"connect:   {variables}psql '{conninfo}'",
        f"passwords: outlast credentials --lab {cluster.lab.name}",
        *notes,
    ]

"""Builds the libpq environment variables with which psql and other programs reach an attached cluster."""

from __future__ import annotations

import os

from psycopg import pq

from outlast._internal.base.errors import ClusterError, ConfigError
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.places.attached import spec
from outlast._internal.places.attached.spec import AttachedSpec


async def opened_environment(lab: Lab, node: str | None) -> dict[str, str]:
    """Return the libpq environment for an attached cluster. Raises OutlastError.

    If the cluster is on a platform such as Kubernetes, this also opens any relay (a local port that forwards to a
    server) that is needed to reach it.
    """
    attached = spec.attached(lab)
    direct = environment(attached, node)  # rejects an unknown node before anything starts
    if attached.borrows_password and attached.secrets:
        await attached.secrets.fill_passfile()
        direct["PGPASSFILE"] = attached.secrets.passfile
    if not attached.platform:
        return direct
    # The import is deferred, because this function needs it only for a cluster on a platform such as Kubernetes.
    from outlast._internal.places.attached.guarded import attached_cluster

    cluster = attached_cluster(lab, attached.cluster(), attached)
    await cluster.reach()
    # Give libpq only one node. A forwarded local port accepts connections even if its server is down, so libpq
    # would not go on to the next host.
    if (node := node or await cluster.primary()) is None:
        raise ClusterError(
            "no node currently accepts writes", hint="check outlast status, or choose a node with --node"
        )
    return environment(cluster.reached(), node)


def environment(attached: AttachedSpec, node: str | None) -> dict[str, str]:
    """Return this process's environment plus the libpq variables for ``node``, or for the primary if it is None.

    No password is added: libpq finds it where the user keeps it. Raises ConfigError for an unknown node.
    """
    nodes = [listed for listed in attached.nodes if node in (None, listed.name)]
    if not nodes:
        names = ", ".join(listed.name for listed in attached.nodes)
        raise ConfigError(f"unknown node {node}", hint=f"nodes: {names}")
    told = {
        "connect_timeout": os.environ.get("PGCONNECT_TIMEOUT") or "5",
        **attached.connection,
        "user": attached.user,
        "dbname": attached.database,
        "host": ",".join(listed.host for listed in nodes),
        "port": ",".join(str(listed.port) for listed in nodes),
        "target_session_attrs": "read-write" if node is None else "any",
    }
    variables = {
        option.keyword.decode(): option.envvar.decode()
        for option in pq.Conninfo.get_defaults()
        if option.envvar
    }
    kept = {name: value for name, value in os.environ.items() if name != "PGHOSTADDR"}
    return kept | {variables[name]: value for name, value in told.items() if value and name in variables}

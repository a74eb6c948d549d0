"""The way to a cluster that is not ours, as libpq reads it from the environment: for psql and other programs."""

from __future__ import annotations

import os

from psycopg import pq

from outlast.errors import ClusterError, ConfigError
from outlast.hosts.base import Lab
from outlast.plugins.attached import spec
from outlast.plugins.attached.spec import AttachedSpec


async def opened_environment(lab: Lab, node: str | None) -> dict[str, str]:
    """Return ``environment`` for a lab, with the relay open if its platform needs one. Raises OutlastError."""
    attached = spec.attached(lab)
    direct = environment(attached, node)  # refuses an unknown node before anything starts
    if not attached.platform:
        return direct
    from outlast.plugins.attached.guarded import attached_cluster  # here: most clusters do without it

    cluster = attached_cluster(lab, attached.cluster(), attached)
    await cluster.reach()
    # A relay accepts connections even for a server that is down, and then libpq tries no other.
    if (node := node or await cluster.primary()) is None:
        raise ClusterError(
            "no node currently accepts writes", hint="check outlast status, or choose a node with --node"
        )
    return environment(cluster.reached(), node)


def environment(attached: AttachedSpec, node: str | None) -> dict[str, str]:
    """Return this process's environment with the way to a node, None for whichever takes writes.

    Passwords stay where the person has them. Raises ConfigError for a node that there is not.
    """
    nodes = [one for one in attached.nodes if node in (None, one.name)]
    if not nodes:
        names = ", ".join(one.name for one in attached.nodes)
        raise ConfigError(f"unknown node {node}", hint=f"nodes: {names}")
    told = {
        **attached.connection,
        "user": attached.user,
        "dbname": attached.database,
        "host": ",".join(one.host for one in nodes),
        "port": ",".join(str(one.port) for one in nodes),
        "target_session_attrs": "read-write" if node is None else "any",
        "connect_timeout": "5",
    }
    variables = {
        option.keyword.decode(): option.envvar.decode()
        for option in pq.Conninfo.get_defaults()
        if option.envvar
    }
    kept = {name: value for name, value in os.environ.items() if name != "PGHOSTADDR"}
    return kept | {variables[name]: value for name, value in told.items() if value and name in variables}

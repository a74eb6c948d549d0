"""``outlast status``: the nodes of a lab, their roles and lags."""

from __future__ import annotations

import asyncio
import contextlib
from dataclasses import asdict
from typing import TYPE_CHECKING, Final

import click

from outlast._internal.base.clock import deadline_ns
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.units import format_lsn
from outlast._internal.frontends.cli.lab.connection_line import connection_lines
from outlast._internal.frontends.cli.lab.node_lines import headline, print_nodes
from outlast._internal.frontends.cli.options import Duration, json_option, lab_option
from outlast._internal.frontends.cli.output import asynchronous, print_json, say
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.clusters.changed_timeouts import changed_timeouts
from outlast._internal.lab.clusters.service_registry import balancer_views, watcher_addresses
from outlast._internal.lab.clusters.shown_view import shown_view
from outlast._internal.lab.interfaces.base import Cluster, ClusterView, NodeView, Role

if TYPE_CHECKING:
    from outlast._internal.base.documents import JSON

SERVERS: Final = {Role.PRIMARY: "primary", Role.STANDBY: "secondary", Role.READ_ONLY: "secondary"}
"""pg_auto_failover's name for the state of a server in each role."""


@click.command()
@lab_option
@click.option(
    "--dsn", metavar="DSN", help="libpq connection string of an existing cluster, without a password."
)
@click.option("--watch", is_flag=True, help="Refresh every second, until Ctrl-C.")
@click.option(
    "--for", "for_s", type=Duration(none=True), metavar="SECONDS", help="Stop watching after this long."
)
@json_option
@asynchronous
async def status(lab: str | None, dsn: str | None, watch: bool, for_s: float | None, as_json: bool) -> int:
    """Show each node's role and lag. With --dsn, inspect any PostgreSQL cluster without changing it."""
    if dsn is not None:
        if lab is not None or watch:
            raise ConfigError("cannot be combined with --lab or --watch", key="--dsn")
        from outlast._internal.frontends.cli.lab.foreign import status_of

        return await status_of(dsn, as_json=as_json)
    cluster = lookup.attach(lab, lookup.LOOK)
    if watch:
        if as_json:
            raise ConfigError("--watch cannot be combined with --json")
        end_ns = deadline_ns(for_s) if for_s is not None else None
        # These two are imported here, because status without --watch does not need Rich, which is slow to load.
        from outlast._internal.frontends.cli.console import Watcher
        from outlast._internal.frontends.cli.lab.live_view import watch as watch_lab

        with contextlib.suppress(asyncio.CancelledError), Watcher() as show:
            await watch_lab(cluster, end_ns, show)
        return 0
    view = await shown_view(cluster, services=True)
    timeouts = changed_timeouts(cluster.spec)
    if as_json:
        from outlast._internal.lab.routes.registry import routes

        print_json(
            {
                "lab": cluster.lab.name,
                "system": cluster.spec.system,
                "runtime": cluster.lab.runtime,
                "profile": cluster.spec.profile,
                "changed_timeouts": dict(timeouts),
                "ready": view.ready,
                "primary": view.primary,
                "writable": view.writable,
                "paused": view.paused,
                "nodes": node_documents(view, cluster),
                "balancers": [asdict(balancer) for balancer in balancer_views(cluster, view)],
                "routes": [asdict(route) for route in routes(cluster)],
            }
        )
    else:
        say(headline(view, cluster))
        print_nodes([*view.nodes, *(host for host in other_hosts(view, cluster) if host.port)])
        if timeouts:
            say("changed timeouts: " + ", ".join(f"{name}={value}" for name, value in timeouts.items()))
        for line in (*watcher_addresses(cluster), *connection_lines(cluster, view)):
            say(line)
    return 0


def node_documents(view: ClusterView, cluster: Cluster) -> list[JSON]:
    """Return the nodes as ``status --json`` prints them, followed by the lab's other hosts."""
    return [node_document(node) for node in (*view.nodes, *other_hosts(view, cluster))]


def other_hosts(view: ClusterView, cluster: Cluster) -> list[NodeView]:
    """Return the lab's hosts that are not cluster nodes: clients, which have no port, and restored servers."""
    known = {node.name for node in view.nodes}
    others = []
    for name, host in cluster.lab.hosts.items():
        if name in known:
            continue
        port = cluster.lab.published.get(name) if lookup.is_restored(cluster.lab, name) else None
        state = "restored" if port else "on"
        others.append(
            NodeView(
                name,
                Role.CLIENT,
                host.address,
                port.target_port if port else 0,
                port.port if port else None,
                state if host.is_on else "off",
                host.is_on,
            )
        )
    return others


def node_document(node: NodeView) -> dict[str, JSON]:
    """Return one node as ``status --json`` prints it.

    A PostgreSQL server also gets extra fields in pg_auto_failover's terms, whatever its cluster manager. They allow
    queries such as ``.nodes[] | select(.reportedstate == "primary")``.
    """
    document: dict[str, JSON] = asdict(node)
    if node.role not in SERVERS:
        return document
    reported = node.state if node.assigned_state is not None else SERVERS[node.role]
    return document | {
        "nodename": node.name,
        "reportedstate": reported,
        "assignedstate": node.assigned_state or reported,
        "health": int(node.healthy),
        "reportedlsn": format_lsn(node.lsn or 0),
    }


COMMANDS: Final = (status,)

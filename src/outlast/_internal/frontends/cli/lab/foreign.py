"""``outlast status --dsn``: shows the status of a cluster that Outlast did not create, as text or JSON."""

from __future__ import annotations

from dataclasses import asdict, replace
from typing import TYPE_CHECKING

from outlast._internal.frontends.cli.console import OUT, table
from outlast._internal.frontends.cli.lab.node_lines import shown_role
from outlast._internal.frontends.cli.output import print_json, say
from outlast._internal.lab.clusters.shown_view import with_write_obstacle
from outlast._internal.lab.interfaces.base import ClusterView
from outlast._internal.postgres.servers.failover_cost import ExpectedLoss
from outlast._internal.postgres.servers.foreign_cluster import ForeignCluster, inspect_cluster
from outlast._internal.results.report.literal import literal_text

if TYPE_CHECKING:
    from outlast._internal.base.documents import JSON


async def status_of(dsn: str, *, as_json: bool) -> int:
    """Print the status of the cluster at a DSN. Return 0 if it is healthy and writable, and 1 otherwise."""
    cluster = await inspect_cluster(dsn, checks_writes=True)
    view = ClusterView(cluster.ready, cluster.primary, cluster.nodes, cluster.missing)
    view = with_write_obstacle(view, cluster.write_obstacle)
    cluster = replace(cluster, ready=view.ready, missing=view.missing, nodes=view.nodes)
    if as_json:
        print_json(document(cluster) | {"writable": view.writable})
    else:
        _print_status(cluster)
    return 0 if cluster.ready else 1


def document(cluster: ForeignCluster) -> dict[str, JSON]:
    """Return the status as JSON: a lab's ``status --json`` fields except ``paused``, plus those for ``--dsn``."""
    nodes: list[JSON] = [asdict(node) for node in cluster.nodes]
    losses: list[JSON] = [_loss(loss) for loss in cluster.failovers]
    asked: list[JSON] = list(cluster.asked)
    remarks: list[JSON] = list(cluster.remarks)
    slots: list[JSON] = [asdict(slot) for slot in cluster.slots]
    return {
        "lab": None,
        "system": "postgresql",
        "runtime": None,
        "profile": None,
        "ready": cluster.ready,
        "missing": cluster.missing,
        "primary": cluster.primary,
        "nodes": nodes,
        "balancers": [],
        "routes": [],
        "asked": asked,
        "versions": dict(cluster.versions),
        "slots": slots,
        "settings": dict(cluster.settings),
        "wal_bytes_per_s": cluster.wal_bytes_per_s,
        "failover": _loss(cluster.failover),
        "failovers": losses,
        "remarks": remarks,
    }


def _loss(loss: ExpectedLoss) -> dict[str, JSON]:
    return {
        "to": loss.to,
        "loses_bytes": loss.bytes,
        "loses_s": loss.seconds,
        "acked_safe": loss.acked_safe,
        "why": loss.why,
    }


def _print_status(cluster: ForeignCluster) -> None:
    say(f"{', '.join(cluster.asked)}: {'healthy' if cluster.ready else f'not healthy: {cluster.missing}'}")
    nodes = table("node", "role", "state", "timeline", "lag", "sync", "address")
    for node in cluster.nodes:
        nodes.add_row(
            literal_text(node.name),
            shown_role(node),
            literal_text(node.state if node.healthy else f"{node.state} (!)"),
            str(node.timeline or ""),
            "" if node.lag_bytes is None else f"{node.lag_bytes:,} B",
            node.sync or "",
            literal_text(f"{node.address}:{node.port}" if node.port else node.address),
        )
    OUT.print(nodes)
    if cluster.slots:
        slots = table("slot", "kind", "active", "retained WAL", "state")
        for slot in cluster.slots:
            held = "" if slot.retained_bytes is None else f"{slot.retained_bytes:,} B"
            slots.add_row(
                literal_text(slot.name), slot.kind, str(slot.active).lower(), held, slot.wal_status or ""
            )
        OUT.print(slots)
    say("; ".join(f"{name} = {value}" for name, value in cluster.settings.items() if value))
    say(f"failover risk: {_words(cluster.failover)}")
    for loss in cluster.failovers[1:]:
        say(f"               {_words(loss)}")
    for remark in cluster.remarks:
        say(f"note: {remark}")


def _words(loss: ExpectedLoss) -> str:
    if loss.to is None:
        return loss.why
    amount = "an unknown amount" if loss.bytes is None else f"currently {loss.bytes:,} bytes"
    age = "" if loss.seconds is None else f", {loss.seconds:.1f} s"
    promise = "would lose no committed writes" if loss.acked_safe else f"could lose writes ({amount}{age})"
    return f"a failover to {loss.to} {promise}: {loss.why}"

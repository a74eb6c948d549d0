"""Commands that change a running cluster: add-node, remove-node, reseed, maintenance and set."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

import click

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import ConfigError
from outlast._internal.frontends.cli.console import Reporter
from outlast._internal.frontends.cli.lab.status import node_document
from outlast._internal.frontends.cli.options import json_option, lab_option
from outlast._internal.frontends.cli.output import asynchronous, print_json, say
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.clusters import operation as operate
from outlast._internal.lab.clusters.lookup import is_restored
from outlast._internal.postgres.servers.parameters import set_parameters

if TYPE_CHECKING:
    from outlast._internal.base.config.cluster import Role
    from outlast._internal.base.documents import JSON


@click.command(name="add-node")
@click.argument("name", required=False)
@lab_option
@click.option("--role", type=click.Choice(["standby", "read-only"]), default="standby", show_default=True)
@click.option(
    "--port", type=click.IntRange(1, 65535), help="Port to publish on 127.0.0.1. Defaults to a free port."
)
@click.option(
    "--priority",
    type=click.IntRange(0, 100),
    help="Failover priority. The standby with the highest priority is promoted first.",
)
@json_option
@asynchronous
async def add_node(
    name: str | None, lab: str | None, role: Role, port: int | None, priority: int | None, as_json: bool
) -> None:
    """Add a standby to a running cluster, even under load. NAME defaults to the next free number."""
    cluster = lookup.attach(lab)
    start = now_ns()
    with Reporter("add-node") as progress:
        node = await operate.add_node(cluster, name, progress, role=role, port=port, priority=priority)
    took_s = _since(start)
    if as_json:
        print_json({"lab": cluster.lab.name, "node": node_document(node), "streaming_s": took_s})
    else:
        say(
            f"added {node.name} in {took_s:.1f} s; it is streaming at {node.address}:{node.port} "
            f"(127.0.0.1:{node.published_port})"
        )


@click.command(name="remove-node")
@click.argument("name")
@lab_option
@json_option
@asynchronous
async def remove_node(name: str, lab: str | None, as_json: bool) -> None:
    """Remove a standby from a running cluster.

    This removes its server, its replication slot, its registration with the cluster manager and its host. You can
    also use this command to remove a restored server and all its data.
    """
    cluster = lookup.attach(lab)
    start = now_ns()
    with Reporter("remove-node") as progress:
        if is_restored(cluster.lab, name):
            await cluster.lab.remove_host(name)
        else:
            await operate.remove_node(cluster, name, progress)
    took_s = _since(start)
    left: list[JSON] = [node.name for node in cluster.spec.nodes]
    if as_json:
        print_json({"lab": cluster.lab.name, "removed": name, "nodes": left, "took_s": took_s})
    else:
        say(f"removed {name} in {took_s:.1f} s; remaining nodes: {', '.join(map(str, left))}")


@click.command()
@click.argument("node")
@lab_option
@json_option
@asynchronous
async def reseed(node: str, lab: str | None, as_json: bool) -> None:
    """Discard a standby's data and clone it from the primary again. This also works for a stopped standby."""
    cluster = lookup.attach(lab)
    start = now_ns()
    with Reporter("reseed") as progress:
        await operate.reseed(cluster, node, progress)
    took_s = _since(start)
    if as_json:
        print_json({"lab": cluster.lab.name, "node": node, "took_s": took_s})
    else:
        say(f"rebuilt {node} in {took_s:.1f} s; it is streaming again")


@click.command()
@click.argument("node")
@click.argument("switch", type=click.Choice(["on", "off"]))
@lab_option
@json_option
@asynchronous
async def maintenance(node: str, switch: str, lab: str | None, as_json: bool) -> None:
    """Take a standby out of service (on), or let it rejoin (off)."""
    cluster = lookup.attach(lab)
    start = now_ns()
    with Reporter("maintenance") as progress:
        await operate.set_maintenance(cluster, node, switch == "on", progress)
    took_s = _since(start)
    if as_json:
        print_json({"lab": cluster.lab.name, "node": node, "maintenance": switch == "on", "took_s": took_s})
    else:
        say(f"{node} is {'in maintenance' if switch == 'on' else 'back in service'} (took {took_s:.1f} s)")


@click.command(name="set")
@click.argument("settings", nargs=-1, metavar="NAME=VALUE…")
@click.option(
    "-p",
    "--pg",
    "more",
    multiple=True,
    metavar="NAME=VALUE",
    help="Setting to change, as in patronictl edit-config.",
)
@lab_option
@json_option
@asynchronous
async def set_settings(settings: Sequence[str], more: Sequence[str], lab: str | None, as_json: bool) -> None:
    """Change PostgreSQL settings on every node, with a rolling restart if needed.

    If a node fails to start with the new values, the old ones are restored.
    """
    parameters = dict(_setting(text) for text in (*settings, *more))
    if not parameters:
        raise click.UsageError("specify at least one setting as NAME=VALUE")
    cluster = lookup.attach(lab)
    start = now_ns()
    with Reporter("set") as progress:
        restarted = await set_parameters(cluster, parameters, progress)
    took_s = _since(start)
    if as_json:
        nodes: list[JSON] = list(restarted)
        print_json(
            {"lab": cluster.lab.name, "settings": dict(parameters), "restarted": nodes, "took_s": took_s}
        )
    else:
        consequence = f"restarted {', '.join(restarted)}" if restarted else "no restart was needed"
        say(f"applied the settings in {took_s:.1f} s; {consequence}")


def _setting(text: str) -> tuple[str, str]:
    name, equals, value = text.partition("=")
    if not equals:
        raise ConfigError(f"expected NAME=VALUE, got {text!r}", hint="for example: work_mem=8MB")
    return name.strip().removeprefix("postgresql.parameters."), value.strip()


def _since(start_ns: int) -> float:
    return round(seconds_between(start_ns, now_ns()), 3)


COMMANDS: Final = (add_node, remove_node, reseed, maintenance, set_settings)

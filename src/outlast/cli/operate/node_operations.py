"""Commands that change a cluster that runs: add-node, remove-node, reseed, maintenance, set."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

import click

from outlast.cli.console import Reporter
from outlast.cli.lab.status import node_document
from outlast.cli.options import json_option, lab_option
from outlast.cli.output import asynchronous, print_json, say
from outlast.clock import now_ns, seconds_between
from outlast.clusters import lookup
from outlast.clusters import operation as operate
from outlast.clusters.lookup import is_restored
from outlast.errors import ConfigError
from outlast.plugins.postgres.servers.parameters import set_parameters

if TYPE_CHECKING:
    from outlast.config.cluster import Role
    from outlast.history.history import JSON


@click.command(name="add-node")
@click.argument("name", required=False)
@lab_option
@click.option("--role", type=click.Choice(["standby", "read-only"]), default="standby", show_default=True)
@click.option("--port", type=click.IntRange(1, 65535), help="Port on 127.0.0.1; a free one by default.")
@click.option("--priority", type=click.IntRange(0, 100), help="Higher is promoted first.")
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
            f"{node.name} streams at {node.address}:{node.port}, 127.0.0.1:{node.published_port}, after {took_s} s"
        )


@click.command(name="remove-node")
@click.argument("name")
@lab_option
@json_option
@asynchronous
async def remove_node(name: str, lab: str | None, as_json: bool) -> None:
    """Remove a standby from a running cluster: its server, its slot, its entry with the manager, its host.

    This also removes a restored server, with all its data.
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
        say(f"removed {name} in {took_s} s; {', '.join(map(str, left))} stay")


@click.command()
@click.argument("node")
@lab_option
@json_option
@asynchronous
async def reseed(node: str, lab: str | None, as_json: bool) -> None:
    """Discard a standby's data and clone the primary again. The standby may be stopped."""
    cluster = lookup.attach(lab)
    start = now_ns()
    with Reporter("reseed") as progress:
        await operate.reseed(cluster, node, progress)
    took_s = _since(start)
    if as_json:
        print_json({"lab": cluster.lab.name, "node": node, "took_s": took_s})
    else:
        say(f"{node} streams from a new copy after {took_s} s")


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
        say(f"{node} is {'in maintenance' if switch == 'on' else 'back and streams'} after {took_s} s")


@click.command(name="set")
@click.argument("settings", nargs=-1, metavar="NAME=VALUE…")
@click.option(
    "-p", "--pg", "more", multiple=True, metavar="NAME=VALUE", help="A setting, in patronictl's syntax."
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
        raise click.UsageError("name a setting: NAME=VALUE")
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
        consequence = f"restarted {', '.join(restarted)}" if restarted else "nothing had to restart"
        say(f"set in {took_s} s; {consequence}")


def _setting(text: str) -> tuple[str, str]:
    name, equals, value = text.partition("=")
    if not equals:
        raise ConfigError(f"{text!r} is not NAME=VALUE", hint="for example work_mem=8MB")
    return name.strip().removeprefix("postgresql.parameters."), value.strip()


def _since(start_ns: int) -> float:
    return round(seconds_between(start_ns, now_ns()), 3)


COMMANDS: Final = (add_node, remove_node, reseed, maintenance, set_settings)

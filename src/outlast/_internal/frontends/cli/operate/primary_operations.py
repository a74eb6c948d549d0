"""Commands that move the primary or restart servers: switchover, failover, restart."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager, nullcontext
from typing import TYPE_CHECKING, Final

import click

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import UnavailableError
from outlast._internal.frontends.cli.console import Reporter
from outlast._internal.frontends.cli.options import json_option, lab_option
from outlast._internal.frontends.cli.output import asynchronous, print_json, say
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.clusters import operation as operate
from outlast._internal.lab.interfaces.base import Cluster, Maintainable, Switchable

if TYPE_CHECKING:
    from outlast._internal.base.documents import JSON

WHOLE_TIMEOUT_S: Final = 120.0


@click.command()
@lab_option
@click.option(
    "--to", "target", metavar="NODE", help="Node to promote. By default, a standby is chosen automatically."
)
@json_option
@asynchronous
async def switchover(lab: str | None, target: str | None, as_json: bool) -> None:
    """Perform a planned switchover from a healthy primary to a standby."""
    cluster = lookup.attach(lab, "switchover")
    if not isinstance(cluster, Switchable):
        raise UnavailableError(f"{cluster.spec.system} does not support switchover")
    if target is not None:
        operate.known(cluster, target)
    async with _watch_consumers(cluster):
        await _move(cluster, "switchover", lambda: cluster.switchover(target), as_json)


@click.command()
@lab_option
@click.option("--to", "target", metavar="NODE", help="Node to promote. Defaults to any healthy standby.")
@json_option
@asynchronous
async def failover(lab: str | None, target: str | None, as_json: bool) -> None:
    """Ask the cluster manager to promote a standby, even if the primary is down."""
    cluster = lookup.attach(lab)
    if not isinstance(cluster, Switchable):
        raise UnavailableError(f"{cluster.spec.system} does not support manual failover")
    if target is not None:
        operate.known(cluster, target)
    await _move(cluster, "failover", lambda: cluster.failover(target), as_json)


@click.command()
@lab_option
@click.argument("nodes", nargs=-1)
@json_option
@asynchronous
async def restart(lab: str | None, nodes: tuple[str, ...], as_json: bool) -> None:
    """Restart nodes or services one at a time, standbys first. NODES defaults to all servers not in maintenance."""
    cluster = lookup.attach(lab)
    start = now_ns()
    with Reporter("restart", quiet=as_json) as progress:
        out = await cluster.in_maintenance() if isinstance(cluster, Maintainable) else frozenset()
        everyone = [node.name for node in cluster.spec.nodes if node.name not in out]
        order = await operate.restart_all(cluster, list(dict.fromkeys(nodes)) or everyone, progress)
    took_s = round(seconds_between(start, now_ns()), 3)
    if as_json:
        done: list[JSON] = list(order)
        print_json({"lab": cluster.lab.name, "restarted": done, "took_s": took_s})
    else:
        say(f"restarted {', '.join(order)} in {took_s:.1f} s")


def _watch_consumers(cluster: Cluster) -> AbstractAsyncContextManager[None]:
    # Imported here, because the other commands do not need the code for attached clusters.
    from outlast._internal.places.attached.cluster import AttachedServers
    from outlast._internal.places.attached.consumer_warnings import watch_consumers

    return watch_consumers(cluster) if isinstance(cluster, AttachedServers) else nullcontext()


async def _move(cluster: Cluster, what: str, move: Callable[[], Awaitable[str]], as_json: bool) -> None:
    """Move the primary, wait until the cluster is healthy again, and print how long each step took."""
    start = now_ns()
    with Reporter(what, quiet=as_json) as progress:
        progress("sending the request to the cluster manager")
        primary = await move()
        moved_s = round(seconds_between(start, now_ns()), 3)
        progress(f"{primary} is the new primary; waiting for the other nodes")
        await operate.wait_for_running_members(cluster, WHOLE_TIMEOUT_S)
    whole_s = round(seconds_between(start, now_ns()), 3)
    if as_json:
        print_json({"lab": cluster.lab.name, "primary": primary, "moved_s": moved_s, "whole_s": whole_s})
    else:
        healthy = "the running nodes were" if operate.stopped_members(cluster) else "the cluster was"
        say(f"{primary} became the primary after {moved_s:.1f} s; {healthy} healthy after {whole_s:.1f} s")


COMMANDS: Final = (switchover, failover, restart)

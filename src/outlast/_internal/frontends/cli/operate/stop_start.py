"""Commands that stop and start nodes, and that pause and resume automatic failover.

Their names follow those of Docker Compose, patronictl and pg_autoctl.
"""

from __future__ import annotations

import random
from typing import TYPE_CHECKING, Final

import click

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import ClusterError
from outlast._internal.drill.faults import journal
from outlast._internal.drill.faults.base import with_defaults
from outlast._internal.drill.faults.registry import fault
from outlast._internal.drill.run.injections import Injections
from outlast._internal.frontends.cli.console import Reporter
from outlast._internal.frontends.cli.options import json_option, lab_option
from outlast._internal.frontends.cli.output import asynchronous, print_json, say
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.clusters import operation as operate
from outlast._internal.lab.clusters.restart import start_on_request
from outlast._internal.lab.clusters.service_registry import with_services
from outlast._internal.lab.interfaces.base import Cluster, Maintainable
from outlast._internal.lab.interfaces.sealed_hosts import SHUTDOWN_S, HasSealedHosts
from outlast._internal.lab.interfaces.wait import wait_for

if TYPE_CHECKING:
    from outlast._internal.base.documents import JSON

STOP: Final = "stop_all_start_all"
"""The name of the fault that ``outlast stop`` injects to stop a node.

The command uses a fault so that the stop is recorded in the lab's fault journal, where ``outlast start`` and
``outlast heal`` find it.
"""

HEALTHY_TIMEOUT_S: Final = 120.0


@click.command()
@click.argument("nodes", nargs=-1, required=True)
@lab_option
@json_option
@asynchronous
async def stop(nodes: tuple[str, ...], lab: str | None, as_json: bool) -> None:
    """Stop nodes or services, including the primary.

    They stay stopped until you run 'outlast start' or 'outlast heal'.
    """
    cluster = lookup.attach(lab)
    for node in nodes:
        operate.known_member(cluster, node)
    kind = fault(STOP)
    start_ns = now_ns()
    with Reporter("stop", quiet=as_json) as progress:
        for node in nodes:
            if _stops(cluster, node):
                continue
            progress(node)
            params = with_defaults(kind, {"dcs": False})
            if isinstance(cluster, HasSealedHosts):
                params |= {"whole_host": True, "stop_s": SHUTDOWN_S}
            else:
                params |= {"by_user": True}
            await Injections(cluster, probes=False).inject(kind, (node,), params, random.Random(0))
    _print_done(cluster, "stopped", nodes, start_ns, as_json)


@click.command(name="start")
@click.argument("nodes", nargs=-1, required=True)
@lab_option
@json_option
@asynchronous
async def start_nodes(nodes: tuple[str, ...], lab: str | None, as_json: bool) -> None:
    """Start stopped nodes and wait until they are healthy."""
    cluster = lookup.attach(lab)
    out = await cluster.in_maintenance() if isinstance(cluster, Maintainable) else frozenset()
    for node in nodes:
        operate.known_member(cluster, node)
        if node in out:
            raise ClusterError(
                f"{node} is in maintenance", hint=f"to end maintenance, run: outlast maintenance {node} off"
            )
        if not cluster.lab.hosts[node].is_on:
            raise ClusterError(f"the host of {node} is powered off", hint="run 'outlast heal' to power it on")
    start_ns = now_ns()
    with Reporter("start", quiet=as_json) as progress:
        for node in nodes:
            progress(node)
            for entry in _stops(cluster, node):
                await journal.heal(fault(STOP), cluster, entry.injection)
                entry.remove()
            await start_on_request(cluster, node)
        await wait_for(
            lambda: _unhealthy(cluster, nodes), HEALTHY_TIMEOUT_S, f"{', '.join(nodes)} to be healthy"
        )
    _print_done(cluster, "started", nodes, start_ns, as_json)


@click.command()
@lab_option
@json_option
@asynchronous
async def pause(lab: str | None, as_json: bool) -> None:
    """Pause automatic failover and restarts (Patroni's maintenance mode) until you run 'outlast resume'."""
    await _pause(lab, True, as_json)


@click.command()
@lab_option
@json_option
@asynchronous
async def resume(lab: str | None, as_json: bool) -> None:
    """Resume automatic failover and restarts."""
    await _pause(lab, False, as_json)


async def _pause(lab: str | None, on: bool, as_json: bool) -> None:
    cluster = lookup.attach(lab)
    start_ns = now_ns()
    with Reporter("pause" if on else "resume", quiet=as_json) as progress:
        await operate.set_paused(cluster, on, progress)
    took_s = round(seconds_between(start_ns, now_ns()), 3)
    if as_json:
        print_json({"lab": cluster.lab.name, "paused": on, "took_s": took_s})
    else:
        state = "paused" if on else "resumed"
        say(f"{cluster.lab.name}: automatic failover {state} (took {took_s:.1f} s)")


def _stops(cluster: Cluster, node: str) -> list[journal.Entry]:
    """Return the journal entries of the active stops that target only this node."""
    return [
        entry
        for entry in journal.entries(cluster.lab)
        if entry.injection.fault == STOP and entry.injection.targets == (node,)
    ]


async def _unhealthy(cluster: Cluster, nodes: tuple[str, ...]) -> str:
    view = await with_services(cluster)
    ill = [node for node in map(view.node, nodes) if not node.healthy]
    return ", ".join(f"{node.name} is not healthy yet (state: {node.state})" for node in ill)


def _print_done(cluster: Cluster, act: str, nodes: tuple[str, ...], start_ns: int, as_json: bool) -> None:
    took_s = round(seconds_between(start_ns, now_ns()), 3)
    if as_json:
        done: list[JSON] = list(nodes)
        print_json({"lab": cluster.lab.name, act: done, "took_s": took_s})
    else:
        say(f"{act} {', '.join(nodes)} in {took_s:.1f} s")


COMMANDS: Final = (stop, start_nodes, pause, resume)

"""``outlast logs``: prints the last lines of the nodes' logs, and optionally follows them."""

from __future__ import annotations

import asyncio
import contextlib
from typing import TYPE_CHECKING, Final

import click

from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.workloads.config import CLIENT_HOST
from outlast._internal.frontends.cli.console import ERR
from outlast._internal.frontends.cli.lab.followed_logs import FollowedLogs, follow_logs
from outlast._internal.frontends.cli.options import json_option, lab_option
from outlast._internal.frontends.cli.output import asynchronous, print_json, say
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.clusters.service_registry import log_files
from outlast._internal.results.report.literal import literal_text

if TYPE_CHECKING:
    from outlast._internal.base.documents import JSON


@click.command()
@lab_option
@click.argument("node", required=False)
@click.option(
    "-n",
    "--lines",
    type=click.IntRange(1),
    default=20,
    show_default=True,
    help="Number of lines to show from each log.",
)
@click.option("-f", "--follow", is_flag=True, help="Keep printing new lines until Ctrl-C.")
@json_option
@asynchronous
async def logs(lab: str | None, node: str | None, lines: int, follow: bool, as_json: bool) -> None:
    """Print the last lines of a node's logs, or of every node's if NODE is omitted."""
    if follow and as_json:
        raise ConfigError("--follow cannot be combined with --json")
    cluster = lookup.attach(lab)
    names = [member.name for member in cluster.spec.members()]
    if CLIENT_HOST in cluster.lab.hosts and node is not None:
        names.append(CLIENT_HOST)
    if node is not None and node not in names:
        raise ConfigError(f"unknown node {node}", hint=f"nodes: {', '.join(names)}")
    chosen = [node] if node else names
    following = FollowedLogs(cluster, chosen)
    if follow:
        following.begin()  # before reading the last lines, so that no line is missed in between
    documents: list[JSON] = []
    for name in chosen:
        for log, path in log_files(cluster, name).items():
            text = path.read_text(errors="replace") if path.exists() else ""
            last: list[JSON] = list(text.splitlines()[-lines:])
            documents.append({"node": name, "log": log, "path": str(path), "lines": last})
            if not as_json:
                ERR.print(literal_text(f"== {name}: {log} ({path})", "bold"))
                for line in last:
                    say(str(line))
    if as_json:
        print_json({"logs": documents})
    if follow:
        with contextlib.suppress(asyncio.CancelledError):
            await follow_logs(following)


COMMANDS: Final = (logs,)

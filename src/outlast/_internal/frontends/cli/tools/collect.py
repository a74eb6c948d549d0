"""``outlast collect``: copies a cluster's configuration from its hosts."""

from __future__ import annotations

import shlex
from pathlib import Path
from typing import Final

import click

from outlast._internal.deployment.collect.output import collect_hosts
from outlast._internal.deployment.facts.checks import problems_of
from outlast._internal.deployment.facts.model import unobserved_line
from outlast._internal.frontends.cli.console import Reporter
from outlast._internal.frontends.cli.options import json_option
from outlast._internal.frontends.cli.output import asynchronous, print_json, say
from outlast._internal.lab.hosts.attached.transport import MachineAccess


@click.command()
@click.argument("hosts", nargs=-1, required=True, metavar="HOST...")
@click.option(
    "--out", required=True, type=click.Path(path_type=Path), metavar="DIR", help="The directory to create."
)
@click.option("--sudo", is_flag=True, help="Read the files through sudo, which must not ask for a password.")
@click.option(
    "--ssh-config",
    type=click.Path(exists=True, dir_okay=False),
    metavar="FILE",
    help="Use this file instead of ~/.ssh/config.",
)
@json_option
@asynchronous
async def collect(
    hosts: tuple[str, ...], out: Path, sudo: bool, ssh_config: str | None, as_json: bool
) -> None:
    """Observe a running cluster over SSH, and copy its files for a lab to run. Nothing changes on the hosts.

    HOST is a name, USER@NAME or ssh://USER@NAME:PORT. Data and private keys are not copied, and recognised passwords
    are replaced.
    """
    options = ["-oConnectTimeout=15", *(["-F", ssh_config] if ssh_config else [])]
    with Reporter("collect") as progress:
        progress(f"reading {', '.join(hosts)}")
        found, notes = await collect_hosts(
            [MachineAccess(host, sudo=sudo, ssh_options=options) for host in hosts], out
        )
    problems = problems_of([host.live.facts for host in found])
    if as_json:
        print_json(
            {
                "directory": str(out),
                "hosts": {host.name: [*sorted(host.files)] for host in found},
                "notes": [*notes],
                "problems": [
                    {
                        "host": problem.host,
                        "severity": problem.severity,
                        "rule": problem.rule,
                        "summary": problem.text("summary"),
                    }
                    for problem in problems
                ],
                "unobserved": {host.name: [*host.live.facts.unobserved] for host in found},
            }
        )
        return
    for host in found:
        say(f"{host.name}: {len(host.files)} files{' (primary)' if host.runs_primary else ''}")
    for note in notes:
        say(f"note: {note}")
    if subjects := unobserved_line({host.name: host.live.facts.unobserved for host in found}):
        say(f"not observed: {subjects}")
    for problem in problems:
        say(f"{problem.severity}: {problem.text('summary')}")
    say(f"wrote {out}; recognised passwords were replaced, but read the files before you share them")
    say(f"review it with: outlast assess {shlex.quote(str(out))} --review-only")
    say(f"test it with: outlast assess {shlex.quote(str(out))}")


COMMANDS: Final = (collect,)

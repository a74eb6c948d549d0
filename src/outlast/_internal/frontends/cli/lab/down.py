"""``outlast down``: remove a lab and prove that nothing of it is left."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import click

from outlast._internal.base.errors import ConfigError
from outlast._internal.frontends.cli.conventions import takes_precedence
from outlast._internal.frontends.cli.options import json_option, lab_option
from outlast._internal.frontends.cli.output import asynchronous, print_json, say
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.clusters.removal import take_down
from outlast._internal.lab.hosts.state import SCRATCH_PROJECT, STARTED_PROJECT

if TYPE_CHECKING:
    from outlast._internal.base.documents import JSON


@click.command()
@lab_option
@click.option(
    "--all", "everything", is_flag=True, help="Remove all labs, including leftovers of killed runs."
)
@json_option
@asynchronous
async def down(lab: str | None, everything: bool, as_json: bool) -> int:
    """Stop and remove a lab, and verify that nothing is left behind."""
    if everything and lab is not None:
        everything = takes_precedence("everything", "lab", "--all cannot be combined with --lab")
    if everything:
        names = tuple(name for name in lookup.labs() if _was_started_by_outlast(name))
    else:
        names = (lookup.the_lab(lab),)
        if not _was_started_by_outlast(names[0]):
            raise ConfigError(
                f"lab {names[0]} is an attached cluster, which Outlast does not remove",
                hint=f"to detach it, run: outlast detach --lab {names[0]}",
            )
    done = []
    for name in names:
        if not as_json:
            click.echo(f"down: {name}", err=True)
        done.append(await take_down(name))
    residue = [line for removal in done for line in removal.residue]
    if as_json:
        labs: list[JSON] = [
            {"lab": removal.lab, "removed": list(removal.removed), "residue": list(removal.residue)}
            for removal in done
        ]
        print_json({"labs": labs, "residue": list(residue)})
    else:
        for removal in done:
            say(f"{removal.lab}: removed {', '.join(removal.removed)}")
        say(f"left behind: {', '.join(residue) or 'nothing'}")
    return 1 if residue else 0


def _was_started_by_outlast(name: str) -> bool:
    records = (lookup.lab_folder(name) / record for record in (STARTED_PROJECT, SCRATCH_PROJECT))
    return not lookup.is_attached(name) or any(record.exists() for record in records)


COMMANDS: Final = (down,)

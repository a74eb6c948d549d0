"""``outlast credentials``: the generated passwords of a lab."""

from __future__ import annotations

from typing import Final

import click

from outlast._internal.frontends.cli.options import json_option, lab_option
from outlast._internal.frontends.cli.output import print_json, say
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.interfaces import credentials as lab_credentials


@click.command()
@lab_option
@json_option
def credentials(lab: str | None, as_json: bool) -> None:
    """Print a lab's generated passwords."""
    secrets = lab_credentials.load(lookup.open_lab(lab).folder)
    if as_json:
        print_json({"users": dict(secrets.passwords), "passfile": str(secrets.passfile)})
        return
    for user, password in secrets.passwords.items():
        say(f"{user}: {password}")
    say(f"PGPASSFILE={secrets.passfile}")


COMMANDS: Final = (credentials,)

"""``outlast install``: fetches a PostgreSQL version that the machine lacks."""

from __future__ import annotations

from typing import Final

import click

from outlast.cli.console import Reporter
from outlast.cli.options import json_option
from outlast.cli.output import asynchronous, print_json, say
from outlast.plugins.postgres.builds.fetch import fetch, fetched
from outlast.plugins.postgres.builds.install import find


@click.command()
@click.argument("program", type=click.Choice(["postgresql"], case_sensitive=False), metavar="postgresql")
@click.argument("version")
@json_option
@asynchronous
async def install(program: str, version: str, as_json: bool) -> None:
    """Fetch a PostgreSQL from conda-forge into the cache, with OpenSSL and contrib. Needs no root.

    VERSION is a major version such as 17, or an exact one such as 17.4. Nothing is downloaded if that version has
    been fetched before.
    """
    was_there = fetched(version) is not None
    with Reporter("install") as progress:
        build = await fetch(version, progress)
    if as_json:
        print_json(
            {
                "program": program,
                "version": build.version,
                "bin_dir": str(build.bin_dir),
                "fetched": not was_there,
            }
        )
        return
    say(
        f"PostgreSQL {build.version} {'is already' if was_there else 'is now'} installed in {build.bin_dir.parent}"
    )
    if (usual := find(build.major)) == build:
        say(f"use it with: --set version={build.major}")
    else:
        say(
            f"version={build.major} runs {usual.version} ({usual.source}), unless that lacks OpenSSL or a library"
        )
        say(f"use this one with: --bin postgres={build.bin_dir}")


COMMANDS: Final = (install,)

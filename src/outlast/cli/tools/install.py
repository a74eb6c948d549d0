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
    """Download PostgreSQL from conda-forge into the cache, with OpenSSL and contrib. Root is not required.

    VERSION is a major version such as 17, or an exact version such as 17.4. A version that is already in the cache
    is not downloaded again.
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
            f"version={build.major} selects {usual.version} ({usual.source}), unless that build is missing OpenSSL "
            "or a required library"
        )
        say(f"to use this build instead, pass: --bin postgres={build.bin_dir}")


COMMANDS: Final = (install,)

"""``outlast install``: fetches a PostgreSQL version or another program that the machine lacks."""

from __future__ import annotations

from typing import Final

import click

from outlast._internal.frontends.cli.console import Reporter
from outlast._internal.frontends.cli.options import json_option
from outlast._internal.frontends.cli.output import asynchronous, print_json, say
from outlast._internal.places.as_written.software.packages import PACKAGES, install_program, program_folder
from outlast._internal.places.as_written.software.patroni_fetch import fetch_patroni, patroni_folder
from outlast._internal.postgres.builds.fetch import fetch, fetched
from outlast._internal.postgres.builds.install import find


@click.command()
@click.argument(
    "program",
    type=click.Choice(["postgresql", "patroni", *PACKAGES], case_sensitive=False),
    metavar="PROGRAM",
)
@click.argument("version", required=False)
@json_option
@asynchronous
async def install(program: str, version: str | None, as_json: bool) -> None:
    """Download a program into the cache, unless it is already there. Root is not required.

    postgresql comes from conda-forge, with OpenSSL and contrib. It requires a VERSION, such as 17 or 17.4.

    The other programs are for clusters that run your own files. patroni comes from PyPI, and requires a VERSION such
    as 3.0.2. The rest take no VERSION. consul comes from conda-forge. These come from the machine's apt sources:
    arping, curl, haproxy, iproute2, jq, keepalived, openssh, pg_auto_failover, pgbackrest, pgbouncer, pgpool, ping,
    postgresql-common, procps, psmisc, repmgr, rsync, vip-manager, wget and zookeeper.
    """
    if program in PACKAGES:
        if version is not None:
            raise click.UsageError(f"{program} takes no VERSION: only postgresql and patroni do")
        await _install_other(program, as_json)
        return
    if program == "patroni":
        await _install_patroni(version, as_json)
        return
    if version is None:
        raise click.UsageError("postgresql requires a VERSION, such as 17 or 17.4")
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
            "or a required library or extension"
        )
        say(f"to use this build instead, pass: --bin postgres={build.bin_dir}")


async def _install_patroni(version: str | None, as_json: bool) -> None:
    if version is None:
        raise click.UsageError("patroni requires a VERSION, such as 3.0.2")
    with Reporter("install") as progress:
        is_new = await fetch_patroni(version, progress)
    folder = patroni_folder(version)
    if as_json:
        print_json({"program": "patroni", "version": version, "directory": str(folder), "fetched": is_new})
    else:
        say(f"Patroni {version} is {'now' if is_new else 'already'} installed in {folder}")
        say("it runs on each host for which versions.txt lists this version")


async def _install_other(program: str, as_json: bool) -> None:
    with Reporter("install") as progress:
        is_new = await install_program(program, progress)
    if as_json:
        print_json({"program": program, "directory": str(program_folder(program)), "fetched": is_new})
    else:
        say(f"{program} is {'now' if is_new else 'already'} installed in {program_folder(program)}")


COMMANDS: Final = (install,)

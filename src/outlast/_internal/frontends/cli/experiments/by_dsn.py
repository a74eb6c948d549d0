"""The ``--dsn`` option of ``load``, ``drill`` and ``soak``. It attaches an existing cluster while the command runs."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from dataclasses import replace
from functools import wraps
from typing import Any

import click

from outlast._internal.base.errors import ConfigError
from outlast._internal.frontends.cli.options import RunOptions

Command = Callable[..., Coroutine[Any, Any, int]]

dsn_option = click.option(
    "--dsn",
    multiple=True,
    metavar="DSN",
    help="Run on an existing cluster, in a temporary schema. Repeat the option to add Patroni's URL.",
)
allow_option = click.option(
    "--allow",
    multiple=True,
    metavar="WHAT",
    help="Actions to allow on an existing cluster: load, switchover, faults=NAME,…, faults=all, shared=HOST, "
    "other-writers, rebuilds, side-effects, slot-loss. With load, Outlast's rows reach your standbys, your WAL "
    "archive and whatever reads those.",
)


def attaching(command: Command) -> Command:
    """Decorate a command so that it uses the cluster from ``--dsn`` as its lab.

    ``--dsn`` implies the ``load`` permission. Any other permission requires ``--allow``.
    """

    @wraps(command)
    async def call(options: RunOptions, **arguments: object) -> int:
        if not options.dsn:
            if options.allow:
                raise ConfigError(
                    "requires --dsn",
                    key="--allow",
                    hint="for an attached cluster, run 'outlast attach LAB --allow WHAT'",
                )
            return await command(options=options, **arguments)
        if options.lab is not None or options.system is not None:
            raise ConfigError("cannot be used with --lab or --system", key="--dsn")
        from outlast._internal.places.attached.attachment import attached_briefly
        from outlast._internal.places.attached.discovery import discover
        from outlast._internal.places.attached.spec import parse_grants

        allow = parse_grants(("load", *options.allow))
        async with attached_briefly(await discover(options.dsn, None), allow) as cluster:
            return await command(options=replace(options, lab=cluster.lab.name), **arguments)

    return call

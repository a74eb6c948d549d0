"""``outlast serve``: serves the live page and its control API."""

from __future__ import annotations

import asyncio
import contextlib
from pathlib import Path
from typing import Final

import click

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.extras import require
from outlast._internal.frontends.cli.console import ERR
from outlast._internal.frontends.cli.options import json_option
from outlast._internal.frontends.cli.output import asynchronous, print_json
from outlast._internal.results.report.literal import literal_text

PORT: Final = 8432


@click.command()
@click.option(
    "--port",
    type=click.IntRange(0, 65535),
    default=PORT,
    show_default=True,
    help="Port to listen on; 0 picks a free one.",
)
@click.option(
    "--token-file", metavar="F", help="Read the token from this file (mode 0600) instead of generating one."
)
@click.option("--no-token", is_flag=True, help="Let any local user view the page, and disable all actions.")
@json_option
@asynchronous
async def serve(port: int, token_file: str | None, no_token: bool, as_json: bool) -> None:
    """Start a local web page to watch labs, inject faults and browse past runs."""
    require("web")
    from outlast._internal.frontends.web import server

    if no_token and token_file is not None:
        raise ConfigError("--no-token and --token-file cannot be used together")
    token = "" if no_token else server.new_token()
    if token_file is not None:
        token = server.read_token(Path(token_file))

    def ready(address: str) -> None:
        shown = token if token and token_file is None else None
        if as_json:
            print_json({"url": address, "token": shown})
            return
        # The token goes in the URL's fragment, which browsers do not send, so that it stays out of request logs.
        where = f"{address}#token={shown}" if shown else address
        ERR.print(literal_text(f"{where}\nPress Ctrl-C to stop."))

    with contextlib.suppress(asyncio.CancelledError):  # Ctrl-C is the normal way to stop
        await server.serve(port, token, ready)


COMMANDS: Final = (serve,)

"""The option ``--http`` of the commands that run a user's program."""

from __future__ import annotations

from typing import Final

import click

HTTP_KEY: Final = "workload.command.http"
"""The key of the drill setting that holds the list of ``--http`` URLs."""

http_option = click.option(
    "--http",
    multiple=True,
    metavar="URL",
    help="Keep sending GET requests to PROGRAM at this localhost URL, and count errors and timeouts. Can be repeated.",
)

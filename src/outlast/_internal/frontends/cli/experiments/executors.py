"""The options ``--executor`` and ``--jobs``, which choose where runs execute and how many execute at once."""

from __future__ import annotations

import click

from outlast._internal.experiments.campaigns.executor_choice import LOCAL

executor_option = click.option(
    "--executor",
    default=LOCAL,
    metavar="WHERE",
    help="Where to run: local (the default), or a Dask scheduler at dask://HOST:PORT or dask+tls://HOST:PORT.",
)
jobs_option = click.option(
    "--jobs",
    type=click.IntRange(1, 1000),
    help="Number of parallel runs. Default: adjusted to this machine's load, or the capacity of the Dask workers.",
)

"""``outlast dashboards``: writes the Grafana dashboards for use in the user's own Grafana."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from outlast._internal.frontends.cli.options import json_option
from outlast._internal.frontends.cli.output import print_json, say

if TYPE_CHECKING:
    from outlast._internal.base.documents import JSON


@click.command()
@click.argument("folder", type=click.Path(path_type=Path, file_okay=False))
@click.option("--prometheus", "url", metavar="URL", default="http://127.0.0.1:9090", show_default=True,
              help="Prometheus URL for Grafana's data source.")  # fmt: skip
@json_option
def dashboards(folder: Path, url: str, as_json: bool) -> None:
    """Write the Grafana dashboards and their provisioning files to the directory FOLDER."""
    # Imported here, because it loads the dashboards of every plugin.
    from outlast._internal.monitoring.grafana.export import write_all

    written = write_all(folder, url)
    if as_json:
        paths: list[JSON] = [str(path) for path in written]
        print_json({"written": paths})
        return
    for path in written:
        say(str(path))


COMMANDS: Final = (dashboards,)

"""``outlast notify``: posts a running lab's failovers and alerts to a webhook, until the command is stopped."""

from __future__ import annotations

import asyncio
import contextlib
from typing import TYPE_CHECKING, Final
from urllib.parse import urlsplit

import click

from outlast._internal.drill.notify.notifier import notifying
from outlast._internal.drill.notify.webhook import choose
from outlast._internal.frontends.cli.console import ERR
from outlast._internal.frontends.cli.options import Duration, json_option, lab_option
from outlast._internal.frontends.cli.output import asynchronous, print_json, say
from outlast._internal.lab.clusters import lookup
from outlast._internal.results.report.literal import literal_text

if TYPE_CHECKING:
    from outlast._internal.base.documents import JSON

FOR_EVER_S: Final = 10 * 365 * 86400.0


@click.command()
@click.argument("url")
@lab_option
@click.option("--for", "for_s", type=Duration(none=True), metavar="SECONDS", help="Stop after this long.")
@json_option
@asynchronous
async def notify(url: str, lab: str | None, for_s: float | None, as_json: bool) -> None:
    """Send a lab's failovers and alerts to a webhook URL until Ctrl-C.

    Keep this command running, because the lab's hosts cannot reach external networks. Set OUTLAST_WEBHOOK_SECRET to
    sign the requests.
    """
    choose(url)
    cluster = lookup.attach(lab, lookup.LOOK)
    about: dict[str, JSON] = {"lab": cluster.lab.name}
    events: list[JSON] = []
    with contextlib.suppress(asyncio.CancelledError):  # Ctrl-C is the normal way to stop
        async with notifying(
            cluster,
            about,
            lambda message: ERR.print(literal_text(message)),
            lambda event, body: events.append({"event": event, **body}),
        ) as tell:
            tell("watching", {"system": cluster.spec.system})
            if not as_json:
                # Any other part of the URL may hold a token.
                host = urlsplit(url).netloc.rpartition("@")[2]
                say(f"{cluster.lab.name}: sending failovers and alerts to {host}")
            await asyncio.sleep(FOR_EVER_S if for_s is None else for_s)
    if as_json:
        print_json({**about, "events": events})


COMMANDS: Final = (notify,)

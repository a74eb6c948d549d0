"""Watches a lab for the events that go to the user's webhook: a failover, and an alert that fires or is resolved."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Mapping
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import OutlastError
from outlast._internal.drill.notify.webhook import Sender, receiver
from outlast._internal.lab.interfaces.base import Cluster, HasPrimary
from outlast._internal.lab.interfaces.service import SERVICES, ReceivesAlerts
from outlast._internal.lab.interfaces.wait import stop_polling

LOOK_S: Final = 0.5

Tell = Callable[[str, Mapping[str, JSON]], None]
"""A callback that receives an event's name and payload."""


def nobody(_event: str, _body: Mapping[str, JSON]) -> None:
    """Discard the event."""


@contextlib.asynccontextmanager
async def notifying(
    cluster: Cluster, about: Mapping[str, JSON], say: Callable[[str], None], hear: Tell = nobody
) -> AsyncIterator[Tell]:
    """Send a cluster's events to the user's webhook for the duration of a ``with`` block.

    This yields a function that sends further events. If no webhook is configured, the cluster is not watched.
    A failed delivery never raises an error, and delays the end of the block by at most ``webhook.FLUSH_S``.

    Args:
        about: Fields that are added to every event.
        say: A callback that receives a message at the end if any events could not be delivered.
        hear: A callback that receives a copy of every event, delivered or not, if a webhook is configured.
    """
    to = receiver()
    if to is None:
        yield nobody
        return
    sender = Sender(to)

    def tell(event: str, body: Mapping[str, JSON]) -> None:
        sender.tell(event, {**about, **body})
        hear(event, body)

    tasks = [asyncio.create_task(watch(cluster, tell)) for watch in (watch_primary, watch_alerts)]
    try:
        yield tell
    finally:
        await stop_polling(*tasks)
        lost = await asyncio.to_thread(sender.close)
        if lost:
            say(f"webhook: {lost}")


async def watch_primary(cluster: Cluster, tell: Tell) -> None:
    """Report a ``failover`` event whenever the primary changes."""
    if not isinstance(cluster, HasPrimary):
        return
    last: str | None = None
    while True:
        with contextlib.suppress(OutlastError, OSError, TimeoutError):
            now = await cluster.primary()
            if now is not None and last is not None and now != last:
                tell("failover", {"from": last, "to": now})
            last = now or last
        await asyncio.sleep(LOOK_S)


async def watch_alerts(cluster: Cluster, tell: Tell) -> None:
    """Report each alert that fires or is resolved. Only the lab's first service that receives alerts is watched."""
    for service in cluster.spec.services:
        kind: object = SERVICES.get(service.kind)
        if isinstance(kind, ReceivesAlerts) and service.name in cluster.lab.hosts:
            read = kind.alert_reader(cluster, service)
            seen = len(read())
            while True:
                events = read()
                for event in events[seen:]:
                    tell("alert", event)
                seen = len(events)
                await asyncio.sleep(LOOK_S)

"""Translates Patroni's synchronous mode into the settings of a cluster file."""

from __future__ import annotations

from collections.abc import Mapping

from patroni.utils import parse_bool, parse_int
from pydantic import JsonValue

from outlast.config.importers.base import At
from outlast.plugins.postgres.importers.draft import Draft
from outlast.plugins.postgres.importers.synchronous import take_sync


def take_synchronous_mode(draft: Draft, at: At, mode: str, settings: Mapping[str, JsonValue]) -> None:
    """Record the mode ``on`` or ``quorum``, with the node count and strict mode from the dynamic ``settings``."""
    count = parse_int(settings.get("synchronous_node_count"))
    strict = bool(parse_bool(settings.get("synchronous_mode_strict")))
    if mode == "quorum" and count is not None and count < 1 and not strict:
        draft.warn(
            at,
            f"synchronous_node_count is {count}, so Patroni cannot form a quorum and may not fail over; the lab uses "
            "sync=off",
            about_sync=True,
        )
        take_sync(draft, at, "off")
    else:
        # In every other case, Patroni picks one standby even if the count is 0.
        take_sync(draft, at, mode, count=count or 1, strict=strict)

"""The namespace's Events that concern a cluster's pods."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from typing import Any, Final

from outlast._internal.base.units import NS_PER_S
from outlast._internal.deployment.log_text import clean
from outlast._internal.results.history.history import LogExcerpt

_STANDING: Final = frozenset({"DNSConfigForming", "MissingClusterDNS"})
"""The Event reasons to ignore: warnings about a node's configuration, which the kubelet repeats at each pod sync."""


def time_ns(stamp: str) -> int:
    """Convert a Kubernetes timestamp to nanoseconds since the epoch. Raises ValueError."""
    return int(datetime.fromisoformat(stamp).timestamp() * NS_PER_S)


def events_since(
    items: Iterable[Mapping[str, Any]],
    names: Mapping[str, str],
    since_ns: int,
    ahead_ns: int,
    secrets: Iterable[str] = (),
) -> Iterator[LogExcerpt]:
    """Yield the Events that concern the given objects.

    Args:
        items: The Events, as the API server lists them.
        names: The display name of each object of interest, by ``Kind/name``.
        since_ns: The monotonic time from which Events are wanted. An Event that began earlier and recurred since
            then gets the time of its last occurrence.
        ahead_ns: The cluster's clock minus this machine's monotonic clock.
        secrets: Strings to redact.
    """
    for item in items:
        about, series = item.get("involvedObject") or {}, item.get("series") or {}
        name = names.get(f"{about.get('kind')}/{about.get('name')}")
        if name is None:
            continue
        first = item.get("firstTimestamp") or item.get("eventTime") or item["metadata"]["creationTimestamp"]
        last = series.get("lastObservedTime") or item.get("lastTimestamp") or first
        first_ns, last_ns = (time_ns(stamp) - ahead_ns for stamp in (first, last))
        earliest_ns = since_ns - NS_PER_S  # timestamps are truncated to seconds
        if last_ns < earliest_ns or item.get("reason") in _STANDING:
            continue
        source = clean(f"{item.get('type') or 'Normal'} {item.get('reason') or ''}")
        text = clean(item.get("message") or "", secrets)
        if first_ns < earliest_ns:
            yield LogExcerpt(last_ns, name, source, text)
        else:
            yield LogExcerpt(
                first_ns, name, source, text, series.get("count") or item.get("count") or 1, last_ns
            )

"""The namespace's Events that concern a cluster's pods."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from typing import Any, Final

from outlast.history.history import Said
from outlast.plugins.kubernetes.log_text import clean
from outlast.units import NS_PER_S

_STANDING: Final = frozenset({"DNSConfigForming", "MissingClusterDNS"})
"""Remarks on a node's configuration, which the kubelet repeats whenever it syncs a pod."""


def time_ns(stamp: str) -> int:
    """Return a time of Kubernetes in ns since the epoch. Raises ValueError."""
    return int(datetime.fromisoformat(stamp).timestamp() * NS_PER_S)


def events_since(
    items: Iterable[Mapping[str, Any]],
    names: Mapping[str, str],
    since_ns: int,
    ahead_ns: int,
    secrets: Iterable[str] = (),
) -> Iterator[Said]:
    """Yield the Events about some objects.

    Args:
        items: As the API server lists them.
        names: What to call each object of interest, by ``Kind/name``.
        since_ns: The earliest monotonic time. An Event that began earlier and recurred has the time of its last repeat.
        ahead_ns: The cluster's clock minus this machine's monotonic one.
        secrets: What to hide.
    """
    for item in items:
        about, series = item.get("involvedObject") or {}, item.get("series") or {}
        name = names.get(f"{about.get('kind')}/{about.get('name')}")
        if name is None:
            continue
        first = item.get("firstTimestamp") or item.get("eventTime") or item["metadata"]["creationTimestamp"]
        last = series.get("lastObservedTime") or item.get("lastTimestamp") or first
        first_ns, last_ns = (time_ns(stamp) - ahead_ns for stamp in (first, last))
        earliest_ns = since_ns - NS_PER_S  # the times are cut to whole seconds
        if last_ns < earliest_ns or item.get("reason") in _STANDING:
            continue
        source = clean(f"{item.get('type') or 'Normal'} {item.get('reason') or ''}")
        text = clean(item.get("message") or "", secrets)
        if first_ns < earliest_ns:
            yield Said(last_ns, name, source, text)
        else:
            yield Said(first_ns, name, source, text, series.get("count") or item.get("count") or 1, last_ns)

"""Which nodes Pgpool-II sends clients to, read from its status file so that sampling puts no load on it."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Mapping

from outlast.hosts.base import Host
from outlast.plugins.pgpool.command import STATUS


def attached_nodes(balancers: Iterable[Host], numbers: Mapping[str, int]) -> dict[str, bool]:
    """Return whether each node is attached, by the balancer that wrote its status last; {} while that is unknown.

    Args:
        balancers: The balancers' hosts.
        numbers: The nodes' backend numbers, by name.
    """
    files = []
    for host in balancers:
        with contextlib.suppress(OSError):
            path = host.folder / STATUS
            files.append((path.stat().st_mtime_ns, path.read_text().split()))
    _, statuses = max(files, default=(0, []))
    return {name: statuses[number] != "down" for name, number in numbers.items() if number < len(statuses)}

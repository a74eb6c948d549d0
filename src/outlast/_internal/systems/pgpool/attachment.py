"""Reads which nodes are attached to Pgpool-II. The source is its status file, so sampling adds no load."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Mapping

from outlast._internal.lab.hosts.base import Host
from outlast._internal.systems.pgpool.command import STATUS


def attached_nodes(balancers: Iterable[Host], numbers: Mapping[str, int]) -> dict[str, bool]:
    """Return whether each node is attached, according to the newest status file. Return {} if there is none.

    Args:
        balancers: The hosts that run Pgpool-II. Each has its own status file.
        numbers: The nodes' backend numbers, by name.
    """
    files = []
    for host in balancers:
        with contextlib.suppress(OSError):
            path = host.folder / STATUS
            files.append((path.stat().st_mtime_ns, path.read_text().split()))
    _, statuses = max(files, default=(0, []))
    return {name: statuses[number] != "down" for name, number in numbers.items() if number < len(statuses)}

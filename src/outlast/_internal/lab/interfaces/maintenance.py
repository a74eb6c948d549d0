"""Tracks which nodes are in maintenance, for systems whose manager has no such state.

The state is a marker file in the host's directory, so that every Outlast process sees it and it survives a
power loss of the host.
"""

from __future__ import annotations

from typing import Final

from outlast._internal.lab.hosts.base import Host

MARK: Final = "maintenance"
STATE: Final = "maintenance"
"""The state that a ``NodeView`` shows for a node in maintenance."""


def is_out(host: Host) -> bool:
    """Return whether a node is in maintenance."""
    return (host.folder / MARK).exists()


async def take_out(host: Host) -> None:
    """Mark a node as in maintenance. The caller stops its processes afterwards."""
    await host.put(MARK, b"")


def put_back(host: Host) -> None:
    """Remove a node's maintenance marker. The caller starts its processes afterwards."""
    (host.folder / MARK).unlink(missing_ok=True)

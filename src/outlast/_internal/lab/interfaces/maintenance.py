"""Tracks which members must stay down: those in maintenance, and those that ``outlast stop`` has stopped.

Maintenance is tracked here only for systems whose manager has no such state.

Each state is a marker file in the host's directory, so that every Outlast process sees it and it survives a
power loss of the host.
"""

from __future__ import annotations

from typing import Final

from outlast._internal.lab.hosts.base import Host

MARK: Final = "maintenance"
STOP_MARK: Final = "stopped-by-user"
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


def is_stopped(host: Host) -> bool:
    """Return whether the user has stopped a member, and has not started it again."""
    return (host.folder / STOP_MARK).exists()


async def mark_stopped(host: Host) -> None:
    """Mark a member as stopped by the user. The caller stops its processes afterwards."""
    await host.put(STOP_MARK, b"")


def unmark_stopped(host: Host) -> None:
    """Let a member that the user has stopped run again. The caller starts its processes afterwards."""
    (host.folder / STOP_MARK).unlink(missing_ok=True)


def must_stay_down(host: Host) -> bool:
    """Return whether no agent, script or simulated operator may start a member or change its data."""
    return is_out(host) or is_stopped(host)

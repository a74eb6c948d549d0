"""Detects which optional host features work on this machine for the current user."""

from __future__ import annotations

from outlast._internal.lab.hosts import disks, throttle
from outlast._internal.lab.hosts.agent import clocks, memory
from outlast._internal.lab.hosts.base import Ability


def lacks(ability: Ability) -> str | None:
    """Return the reason why hosts cannot have this ability on this machine, or None if they can."""
    match ability:
        case Ability.DISK:
            return disks.unavailable()
        case Ability.DISK_PACE:
            return throttle.unavailable()
        case Ability.MEMORY:
            return memory.unavailable()
        case Ability.CLOCK:
            return clocks.unavailable()

"""The systems that plugins offer, by name."""

from __future__ import annotations

from typing import Any, Final

from outlast.errors import UnavailableError
from outlast.registry import Registry
from outlast.systems.system import System

SYSTEMS: Final[Registry[System[Any]]] = Registry("systems")


def system_names() -> tuple[str, ...]:
    """Return the names of all systems."""
    return tuple(SYSTEMS)


def system(name: str) -> System[Any]:
    """Return a system by name. Raises UnavailableError, which lists the systems that exist."""
    if name not in SYSTEMS:
        raise UnavailableError(
            f"the system {name} cannot be run by this version", hint=f"choose one of: {', '.join(SYSTEMS)}"
        )
    return SYSTEMS[name]

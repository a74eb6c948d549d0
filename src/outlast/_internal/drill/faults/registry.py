"""Looks up the faults that plugins provide, by name."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.document import did_you_mean
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.registry import Registry
from outlast._internal.drill.faults.base import Fault, Mechanism

FAULTS: Final[Registry[Fault]] = Registry("faults", Fault)
TRACELESS: Final = frozenset(
    {
        *(Mechanism.POWER, Mechanism.SIGNAL, Mechanism.CABLE),
        *(Mechanism.FILTER, Mechanism.QUEUE, Mechanism.BANDWIDTH, Mechanism.SOCKET),
    }
)
"""The fault mechanisms that change no file, clock or resource limit.

A lab can be reused after a fault with such a mechanism. For most other faults, Outlast cannot verify that healing left
nothing behind.
"""
CPU_BOUND: Final = ("process_kill", "switchover")
"""The faults whose downtime can be spent on work, such as crash recovery, and not on waiting for a timeout."""


def faults() -> tuple[Fault, ...]:
    """Return all faults, sorted by name."""
    return tuple(sorted(FAULTS.values(), key=lambda kind: kind.name))


def fault(name: str) -> Fault:
    """Return a fault by name. For an unknown name, raise ConfigError with the closest match as a hint."""
    if name not in FAULTS:
        raise ConfigError(f"unknown fault {name}", hint=did_you_mean(name, sorted(FAULTS)))
    return FAULTS[name]

"""Looks up the faults that plugins provide, by name."""

from __future__ import annotations

from typing import Final

from outlast.config.document import did_you_mean
from outlast.errors import ConfigError
from outlast.faults.base import Fault
from outlast.registry import Registry

FAULTS: Final[Registry[Fault]] = Registry("faults", Fault)


def faults() -> tuple[Fault, ...]:
    """Return all faults, sorted by name."""
    return tuple(sorted(FAULTS.values(), key=lambda kind: kind.name))


def fault(name: str) -> Fault:
    """Return a fault by name. For an unknown name, raise ConfigError with the closest match as a hint."""
    if name not in FAULTS:
        raise ConfigError(f"unknown fault {name}", hint=did_you_mean(name, sorted(FAULTS)))
    return FAULTS[name]

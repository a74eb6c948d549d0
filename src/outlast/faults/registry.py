"""All faults, by name: whatever the modules of this package list as ``FAULTS``. A new fault is one file."""

from __future__ import annotations

from functools import cache
from importlib import import_module
from pkgutil import iter_modules

import outlast.faults as package
from outlast.config.document import did_you_mean
from outlast.errors import ConfigError, HarnessError
from outlast.faults.base import Fault


@cache
def _modules() -> tuple[str, ...]:
    return tuple(module.name for module in iter_modules(package.__path__))


def _faults_of(module: str) -> tuple[Fault, ...]:
    return tuple(getattr(import_module(f"{package.__name__}.{module}"), "FAULTS", ()))


@cache
def faults() -> tuple[Fault, ...]:
    """Return all faults, sorted by name. Raises HarnessError when two have the same."""
    kinds: dict[str, Fault] = {}
    for module in _modules():
        for kind in _faults_of(module):
            if kind.name in kinds:
                raise HarnessError(f"two faults are called {kind.name}; the second is in {module}")
            kinds[kind.name] = kind
    return tuple(kinds[name] for name in sorted(kinds))


def fault(name: str) -> Fault:
    """Return a fault by name. Raises ConfigError with the closest name.

    Modules whose names resemble the fault's are tried first, so that as a rule only one is imported.
    """
    family = name.partition("_")[0]
    for module in sorted(_modules(), key=lambda module: (module != name, not module.startswith(family))):
        for kind in _faults_of(module):
            if kind.name == name:
                return kind
    raise ConfigError(f"there is no fault {name}", hint=did_you_mean(name, [kind.name for kind in faults()]))

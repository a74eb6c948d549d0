"""The settings of the workload ``drivers``: which driver configurations run, and the user's own program."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.workloads.parameters import Parameter
from outlast._internal.postgres.workloads.drivers.kit import KIT, SETUPS
from outlast._internal.postgres.workloads.drivers.orders import DRIVERS, OWN

ONLY: Final = Parameter("only", "list", None, "drivers or driver configurations to run (default: all)")
ARGV: Final = Parameter(
    "argv", "list", None, "your own program to run alongside the drivers, followed by its arguments"
)


def own_program(given: Mapping[str, object]) -> tuple[str, ...]:
    """Return the user's own program with its arguments, or () if there is none. Raises ConfigError."""
    return _strings(given, ARGV)


def chosen_setups(given: Mapping[str, object]) -> tuple[str, ...]:
    """Return the names of the driver configurations that a drill's settings select. Raises ConfigError."""
    drivers = tuple(driver.name for driver in KIT)
    only = _strings(given, ONLY) if "only" in given else drivers
    chosen = [name for name, (driver, _) in SETUPS.items() if name in only or driver.name in only]
    chosen += [OWN] if _strings(given, ARGV) else []
    unknown = [name for name in only if name not in (*drivers, *SETUPS)]
    if unknown or not chosen:
        raise ConfigError(
            f"unknown driver {unknown[0]}" if unknown else "no driver is selected",
            key="workload.drivers.only",
            hint=f"choose a driver ({', '.join(drivers)}) or a single configuration, such as pgx-hardened",
        )
    return tuple(chosen)


def named_setups(given: Mapping[str, object]) -> tuple[str, ...]:
    """Return the driver configurations that the setting ``only`` lists by full name, such as pgx-hardened.

    Raises ConfigError.
    """
    return tuple(name for name in _strings(given, ONLY) if name in SETUPS)


def _strings(given: Mapping[str, object], parameter: Parameter) -> tuple[str, ...]:
    value = given.get(parameter.name, ())
    if parameter is ONLY and isinstance(value, str):
        value = value.split(",")
    return tuple(parameter.parse(value, DRIVERS))

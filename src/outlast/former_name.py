"""What still answers to Holdfast, the name of Outlast before 0.2.0: its variables, its command, its distribution."""

from __future__ import annotations

import os
import warnings
from typing import Final

import outlast

FORMER_NAME: Final = "holdfast"
VARIABLES: Final = {
    "OUTLAST_STATE": "HOLDFAST_STATE",
    "OUTLAST_CACHE": "HOLDFAST_CACHE",
    "OUTLAST_WEBHOOK_URL": "HOLDFAST_WEBHOOK_URL",
    "OUTLAST_WEBHOOK_SECRET": "HOLDFAST_WEBHOOK_SECRET",
}
"""The former name of each variable that had one."""

PROGRAM_VARIABLE: Final = "OUTLAST_CALLED_AS"
"""Set by the ``holdfast`` command, so that the commands which it starts use the former names too."""


def is_former_command() -> bool:
    """Return whether this process, or the one that started it, is the ``holdfast`` command."""
    return os.environ.get(PROGRAM_VARIABLE) == FORMER_NAME


def program_name() -> str:
    """Return the name by which the user called the program."""
    return FORMER_NAME if is_former_command() else "outlast"


def own_versions() -> dict[str, str]:
    """Return our version for a run's ``versions``: the holdfast command also has it under its own name."""
    return dict.fromkeys(("outlast", program_name()), outlast.__version__)


def variable(name: str) -> str:
    """Return one of VARIABLES: its value, else that of its former name with a DeprecationWarning, else ""."""
    if value := os.environ.get(name):
        return value
    if value := os.environ.get(VARIABLES[name]):
        warnings.warn(f"{VARIABLES[name]} is deprecated: set {name}", DeprecationWarning, stacklevel=1)
    return value or ""


def variable_warnings() -> list[str]:
    """Return a warning for each former variable that takes effect, or that its successor overrides."""
    lines = []
    for name, former in VARIABLES.items():
        value, former_value = os.environ.get(name), os.environ.get(former)
        if former_value and value != former_value:
            lines.append(f"{former} is deprecated: " + (f"{name} overrides it" if value else f"set {name}"))
    return lines


def current_format(name: str | None) -> str | None:
    """Return today's name of a history format, with a DeprecationWarning for the former one."""
    if name != FORMER_NAME:
        return name
    warnings.warn("the format holdfast is deprecated: use outlast", DeprecationWarning, stacklevel=3)
    return "outlast"


def is_former_release_installed() -> bool:
    """Return whether our own distribution ``holdfast`` is installed. An unrelated project has that name too."""
    from importlib.metadata import distributions  # here: slow to import, and seldom needed

    return any(
        point.value == "holdfast.cli.balancers:main"
        for found in distributions(name=FORMER_NAME)
        for point in found.entry_points
    )

"""Backward compatibility with Holdfast, which was Outlast's name before 0.2.0.

This covers the environment variables, the command, the history format's name and the distribution.
"""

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
"""Maps each renamed environment variable to its former name."""

PROGRAM_VARIABLE: Final = "OUTLAST_CALLED_AS"
"""The environment variable that the ``holdfast`` command sets, so that its subprocesses use the former name too."""


def is_former_command() -> bool:
    """Return whether this process, or the one that started it, is the ``holdfast`` command."""
    return os.environ.get(PROGRAM_VARIABLE) == FORMER_NAME


def program_name() -> str:
    """Return the name of the command that the user ran."""
    return FORMER_NAME if is_former_command() else "outlast"


def own_versions() -> dict[str, str]:
    """Return ``{"outlast": version}``. If the user ran ``holdfast``, the same version is under that key too."""
    return dict.fromkeys(("outlast", program_name()), outlast.__version__)


def variable(name: str) -> str:
    """Return the value of an environment variable in ``VARIABLES``, or "" if it is not set.

    If only the variable's former name is set, its value is returned with a DeprecationWarning.
    """
    if value := os.environ.get(name):
        return value
    if value := os.environ.get(VARIABLES[name]):
        warnings.warn(f"{VARIABLES[name]} is deprecated: set {name}", DeprecationWarning, stacklevel=1)
    return value or ""


def variable_warnings() -> list[str]:
    """Return a warning for each deprecated variable that is set, unless the new variable has the same value."""
    lines = []
    for name, former in VARIABLES.items():
        value, former_value = os.environ.get(name), os.environ.get(former)
        if former_value and value != former_value:
            lines.append(f"{former} is deprecated: " + (f"{name} overrides it" if value else f"set {name}"))
    return lines


def current_format(name: str | None) -> str | None:
    """Return the current name of a history format. The former name causes a DeprecationWarning."""
    if name != FORMER_NAME:
        return name
    warnings.warn("the format holdfast is deprecated: use outlast", DeprecationWarning, stacklevel=3)
    return "outlast"


def is_former_release_installed() -> bool:
    """Return whether this project's old ``holdfast`` distribution is installed.

    An unrelated project has the same name, so the distribution is identified by an entry point.
    """
    from importlib.metadata import distributions  # imported late, because it is slow and seldom needed

    return any(
        point.value == "holdfast.cli.balancers:main"
        for found in distributions(name=FORMER_NAME)
        for point in found.entry_points
    )

"""Finds libraries that are older than Outlast needs, as when an application's pins share its environment."""

from __future__ import annotations

import re
from contextlib import suppress
from importlib import metadata
from typing import Final

_MINIMUM: Final = re.compile(r"(?P<name>[\w.-]+)[^;]*>=(?P<version>[\d.]+)[^;]*")
"""A requirement that has a lowest version, and applies to every installation."""


def outdated_libraries() -> list[str]:
    """Return a description of each required library that is too old."""
    outdated = []
    with suppress(metadata.PackageNotFoundError):
        for requirement in metadata.requires("outlast") or ():
            minimum = _MINIMUM.fullmatch(requirement)
            if minimum is None:
                continue
            name, needed = minimum.groups()
            installed = metadata.version(name)
            if _numbers(installed) < _numbers(needed):
                outdated.append(f"Outlast needs {name} {needed} or newer, but found {installed}")
    return outdated


def _numbers(version: str) -> list[int]:
    numbers = [int(number) for number in re.findall(r"\d+", version)]
    return [*numbers, 0, 0][:3]

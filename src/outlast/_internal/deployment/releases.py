"""Reads and compares the version numbers of programs."""

from __future__ import annotations

import re
from typing import Final

_VERSION: Final = re.compile(r"(?:postgresql|pgsql|postgres|pg)[/-]?(9\.\d|[12]\d)(?![\d])")


def version_number(printed: str) -> str:
    """Return the version in what a program printed, such as ``2.2.7`` in ``Keepalived v2.2.7 (01/16,2022)``, or ""."""
    found = re.search(r"(?<![\d.])\d{1,4}(\.\d{1,4}){1,2}(?!\d)", printed)
    return found[0] if found else ""


def version_key(version: str) -> tuple[int, ...]:
    """Return a key that sorts versions."""
    return tuple(map(int, re.findall(r"\d+", version)))


def series_of(version: str, parts: int = 2) -> tuple[int, ...]:
    """Return the first numbers of a version, which its bug-fix releases share."""
    return version_key(version)[:parts]


def is_older(version: str, other: str) -> bool:
    """Return whether a version precedes another."""
    return version_key(version) < version_key(other)


def version_in(path: str) -> str | None:
    """Return the PostgreSQL version in a path such as /usr/pgsql-16/bin, or None."""
    match = _VERSION.search(path)
    return match[1] if match else None

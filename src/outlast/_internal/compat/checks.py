"""The list of checks that ``outlast.run.checks`` had in earlier releases."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

from outlast._internal.results.checkers.definition import CHECKS as DECLARED


def __getattr__(name: str) -> Any:
    """Provide ``CHECKS`` for backward compatibility. It lists the name and the limit of each check."""
    if name != "CHECKS":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return tuple(SimpleNamespace(name=check.name, limit=check.key) for check in DECLARED.values())

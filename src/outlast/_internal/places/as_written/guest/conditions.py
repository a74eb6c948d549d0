"""Tests the conditions and assertions of a systemd unit. Source: systemd.unit(5)."""

from __future__ import annotations

import os
from pathlib import Path

from outlast._internal.deployment.formats.units import CONDITIONS, Unit


def unmet_condition(unit: Unit, kind: str) -> str:
    """Return the directive that keeps a unit from starting, or "". `kind` is ``Condition`` or ``Assert``."""
    results = {
        f"{kind}{test}={value}": _holds(test, Path(value.lstrip("|!"))) != value.lstrip("|").startswith("!")
        for test in CONDITIONS
        for value in unit.all(kind + test)
    }
    # Conditions that start with "|" are alternatives: only one of them has to hold.
    is_triggered = any(holds for line, holds in results.items() if "=|" in line)
    return next(
        (line for line, holds in results.items() if not holds and not ("=|" in line and is_triggered)), ""
    )


def _holds(test: str, path: Path) -> bool:
    match test:
        case "PathIsDirectory":
            return path.is_dir()
        case "DirectoryNotEmpty":
            return path.is_dir() and any(path.iterdir())
        case "FileNotEmpty":
            return path.is_file() and path.stat().st_size > 0
        case "FileIsExecutable":
            return path.is_file() and os.access(path, os.X_OK)
    return path.exists()

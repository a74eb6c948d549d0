"""Finds the directories that the lab supplied, and that a command of the user's has used."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Final

from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.places.as_written.production.directories import SuppliedDirectory

FILE: Final = "directories.json"
"""The file in a host's directory that lists its ``SuppliedDirectory`` entries."""


def load(folder: Path) -> list[SuppliedDirectory]:
    """Return the supplied directories that only commands need."""
    if not (folder / FILE).exists():  # an earlier release started the lab
        return []
    supplied = map(SuppliedDirectory.from_document, json.loads((folder / FILE).read_text()))
    return [directory for directory in supplied if directory.commands_in]


def used_directories(
    supplied: Collection[SuppliedDirectory], root: Path, called_scripts: Collection[str]
) -> Iterator[LabDifference]:
    """Yield a difference for each directory that holds a file, or that a script which ran names."""
    for directory in supplied:
        was_named = any(script in called_scripts for script in directory.commands_in)
        if was_named or any(path.is_file() for path in (root / directory.path.lstrip("/")).glob("*")):
            yield directory.as_used()

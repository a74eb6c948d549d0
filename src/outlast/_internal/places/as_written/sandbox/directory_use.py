"""Finds the directories that the lab supplied, and that a run has used."""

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
    """Return the supplied directories whose use prevents a pass."""
    if not (folder / FILE).exists():  # an earlier release started the lab
        return []
    supplied = map(SuppliedDirectory.from_document, json.loads((folder / FILE).read_text()))
    return [directory for directory in supplied if directory.is_watched]


def used_directories(
    supplied: Collection[SuppliedDirectory], root: Path, called_scripts: Collection[str]
) -> Iterator[LabDifference]:
    """Yield a difference for each directory that holds a file or a socket, or that a script which ran names."""
    for directory in supplied:
        was_named = any(script in called_scripts for script in directory.commands_in)
        entries = (root / directory.path.lstrip("/")).glob("*")
        if was_named or any(entry.is_file() or entry.is_socket() for entry in entries):
            yield directory.as_used()

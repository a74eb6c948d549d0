"""Stores the results of a matrix, which runs drills on several systems and profiles, as one JSON document.

The individual runs are stored separately.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HistoryError
from outlast._internal.base.files import write_atomic
from outlast._internal.results.history.envelope import read_envelope

FILE: Final = "matrix.json"
FORMAT: Final = "outlast-matrix"
VERSION: Final = 1


def save_matrix(folder: Path, document: dict[str, JSON]) -> None:
    """Write a matrix's document into ``folder``, atomically. Raises HistoryError."""
    stored = {"format": FORMAT, "version": VERSION, "document": document}
    try:
        write_atomic(folder / FILE, json.dumps(stored, indent=1))
    except OSError as error:
        raise HistoryError(f"cannot store the matrix: {error}", file=str(folder)) from error


def load_matrix(folder: Path) -> dict[str, JSON]:
    """Return a stored matrix's document. Raises HistoryError if the file is not a valid matrix."""
    path = folder / FILE
    stored = read_envelope(path, "matrix", VERSION)
    document = stored.get("document")
    if not isinstance(document, dict) or not isinstance(document.get("cells"), list):
        raise HistoryError("not an Outlast matrix file", file=str(path))
    return document

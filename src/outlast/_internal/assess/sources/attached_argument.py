"""Recognises an attached cluster among the arguments of ``outlast assess``."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from outlast._internal.lab.clusters import lookup
from outlast._internal.places.as_written.reading.arguments import document_at

if TYPE_CHECKING:
    from outlast._internal.places.attached.spec import AttachedSpec


def attached_by(argument: str) -> AttachedSpec | None:
    """Return the attached cluster that an argument names, by lab name or by file, or None. Raises ConfigError."""
    is_lab = argument in lookup.labs() and lookup.is_attached(argument)
    nodes = None if is_lab or (document := document_at(argument)) is None else document.data.get("nodes")
    if not is_lab and not (
        isinstance(nodes, list) and any(isinstance(n, dict) and "host" in n for n in nodes)
    ):
        return None
    # Imported here, because these modules load psycopg.
    from outlast._internal.places.attached.attachment import read_file
    from outlast._internal.places.attached.spec import attached

    return attached(lookup.open_lab(argument, lookup.LOOK)) if is_lab else read_file(Path(argument))

"""The envelope of a stored run, matrix, campaign or assessment: ``{"format": "outlast-KIND", "version": N, …}``."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any, Final

import outlast
from outlast._internal.base.errors import HistoryError
from outlast._internal.base.former_name import FORMER_NAME

RUN_VERSION: Final = 1
"""The format version of ``run.json``.

It is defined here so that commands that list runs need not import ``store``, which loads Arrow.
"""


def read_envelope(path: Path, kind: str, newest: int) -> dict[str, Any]:
    """Return a stored document with its envelope.

    Args:
        path: The file.
        kind: ``run``, ``suite``, ``matrix``, ``campaign`` or ``assessment``.
        newest: The newest version of that format which this program reads.

    Raises:
        HistoryError: The file cannot be read, is of another kind, or has a newer version.
    """
    try:
        stored = json.loads(path.read_text(encoding="utf-8"))
    except (OSError, ValueError) as error:
        raise HistoryError(f"cannot read the file: {error}", file=str(path)) from error
    if not isinstance(stored, dict) or stored.get("format") not in (
        f"outlast-{kind}",
        f"{FORMER_NAME}-{kind}",
    ):
        raise HistoryError(f"not an Outlast {kind} file", file=str(path))
    version = stored.get("version")
    if type(version) is not int or version < 1:
        raise HistoryError(f"invalid format version {version!r}", file=str(path))
    if version > newest:
        raise HistoryError(
            f"the file uses version {version} of the {kind} format, but Outlast {outlast.__version__} reads only up "
            f"to version {newest}",
            file=str(path),
            hint="upgrade Outlast to open it",
        )
    return stored

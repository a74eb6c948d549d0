"""Stores an assessment's result as one JSON file, in the directory that holds the assessment's drill files.

The runs of those drills are stored separately.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from outlast._internal.base.documents import document_of
from outlast._internal.base.errors import HistoryError
from outlast._internal.base.files import write_atomic
from outlast._internal.results.history.assessment import Assessment
from outlast._internal.results.history.envelope import read_envelope

FILE: Final = "assessment.json"
FORMAT: Final = "outlast-assessment"
VERSION: Final = 1


def save_assessment(folder: Path, assessment: Assessment) -> None:
    """Write an assessment into an existing directory, atomically. Raises HistoryError."""
    stored = {"format": FORMAT, "version": VERSION, "document": document_of(assessment)}
    try:
        write_atomic(folder / FILE, json.dumps(stored, indent=1))
    except OSError as error:
        raise HistoryError(f"cannot store the assessment: {error}", file=str(folder)) from error


@contextlib.contextmanager
def in_use(folder: Path) -> Iterator[None]:
    """Mark a directory as belonging to a running assessment, until the block or the process ends."""
    handle = os.open(folder, os.O_RDONLY)
    try:
        with contextlib.suppress(OSError):  # the file system may not support locks
            fcntl.flock(handle, fcntl.LOCK_SH)
        yield
    finally:
        os.close(handle)


def is_in_use(folder: Path) -> bool:
    """Return whether an assessment is running in a directory."""
    with contextlib.suppress(OSError):
        handle = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
        try:
            fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
        finally:
            os.close(handle)
    return False


def load_assessment(folder: Path) -> Assessment:
    """Return a stored assessment. Raises HistoryError if its file is damaged or of a newer version."""
    # Imported late, because pydantic is slow to import and most listings do not need it.
    from pydantic import TypeAdapter, ValidationError

    path = folder / FILE
    document = read_envelope(path, "assessment", VERSION).get("document")
    try:
        return TypeAdapter(Assessment).validate_json(json.dumps(document, allow_nan=False), strict=True)
    except ValidationError as error:
        first = error.errors()[0]
        where = ".".join(map(str, ("document", *first["loc"])))
        raise HistoryError(f"invalid assessment file: {where}: {first['msg']}", file=str(path)) from error
    except ValueError as error:
        raise HistoryError(
            "invalid assessment file: it contains a number that is not finite", file=str(path)
        ) from error

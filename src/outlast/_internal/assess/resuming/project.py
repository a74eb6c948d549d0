"""Notices changes to the directory of the user's program.

A project can be too large to read at the start of every assessment, so a resume compares the files' times instead.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from outlast._internal.lab.hosts.state import runs_folder, state_folder
from outlast._internal.lab.interfaces.assessment import AssessedProgram

_OUTPUT_ENDINGS: Final = (
    ".git",
    "__pycache__",
    "_cache",
    ".cache",
    ".log",
    ".out",
    ".err",
    ".swp",
    "_history",
)


@dataclass(frozen=True, slots=True)
class ProjectSnapshot:
    """A program's directory at the start of its assessment.

    Attributes:
        names: Its entries. The directory's own time says nothing, because reports are often written into it.
        outputs: The paths that Outlast writes to.
    """

    directory: str
    names: tuple[str, ...]
    outputs: tuple[str, ...]


def snapshot_project(program: AssessedProgram, reports: Sequence[str]) -> ProjectSnapshot:
    """Return the current state of a program's directory. ``reports`` are the files that this command will write."""
    (workload, *_others) = program.failures[0].mode.drill.workloads()
    directory = Path(str(workload.params.get("directory") or ".")).resolve()
    written: tuple[str | Path, ...] = (
        *reports,
        "/proc/self/fd/1",
        "/proc/self/fd/2",
        state_folder(),
        runs_folder(),
    )
    outputs = tuple(str(Path(path).resolve()) for path in written)
    names = sorted(entry.name for entry in _list_entries(str(directory), outputs))
    return ProjectSnapshot(str(directory), tuple(names), outputs)


def find_change(before: ProjectSnapshot, since_ns: int) -> str | None:
    """Return a path that was changed, added or removed since a wall-clock time, or None."""
    for name in before.names:
        if not os.path.lexists(Path(before.directory, name)):
            return str(Path(before.directory, name))
    holds_output = {str(Path(path).parent) for path in before.outputs}
    for entry in _walk(before.directory, before.outputs):
        with contextlib.suppress(OSError):  # a dangling link
            if entry.stat().st_ctime_ns > since_ns and entry.path not in holds_output:
                return entry.path
    return None


def _walk(directory: str, outputs: Collection[str]) -> Iterator[os.DirEntry[str]]:
    for entry in _list_entries(directory, outputs):
        if entry.is_dir(follow_symlinks=False):
            yield from _walk(entry.path, outputs)
        yield entry


def _list_entries(directory: str, outputs: Collection[str]) -> list[os.DirEntry[str]]:
    try:
        entries = list(os.scandir(directory))
    except OSError:  # the program cannot read it either
        return []
    return [
        entry for entry in entries if entry.path not in outputs and not entry.name.endswith(_OUTPUT_ENDINGS)
    ]

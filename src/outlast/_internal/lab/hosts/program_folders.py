"""Finds the directories of the user's program that must be visible inside a lab."""

from __future__ import annotations

import os
from contextvars import ContextVar
from pathlib import Path

from outlast._internal.lab.hosts.agent.syscalls import PRIVATE_PLACES

PROGRAM_PATHS: ContextVar[tuple[str, ...]] = ContextVar("program_paths", default=())
"""Paths that the user's program may need inside new labs. Entries that are not existing paths are ignored."""


def program_folders() -> list[Path]:
    """Return the directories to mount into a container for the user's program.

    For a bin, sbin or shims directory, its parent (the installation prefix) is returned instead. System
    directories and top-level directories are left out.
    """
    found = [Path(path).resolve() for path in PROGRAM_PATHS.get() if os.access(path, os.F_OK)]
    folders = (path if path.is_dir() else path.parent for path in found)
    prefixes = {path.parent if path.name in ("bin", "sbin", "shims") else path for path in folders}
    return [
        path
        for path in prefixes
        if len(path.parts) > 2 and path.parts[1] not in ("usr", "etc", "dev", "proc", "sys", "run")
    ]


def hidden_folders() -> tuple[str, ...]:
    """Return the directories of the user's program that a lab's own /tmp and /dev/shm would hide, such as /tmp/shop."""
    places = [
        place
        for path in PROGRAM_PATHS.get()
        if os.access(path, os.F_OK)
        for place in (Path(path).absolute(), Path(path).resolve())
    ]
    tops = (top for place in places for top in (place, *place.parents) if str(top.parent) in PRIVATE_PLACES)
    return tuple(sorted({str(top) for top in tops if top.is_dir() and not top.is_relative_to("/run")}))

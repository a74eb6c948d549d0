"""Where the Python code that runs in a lab is. A lab hides /tmp, and a container sees only what is mounted."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable
from contextvars import ContextVar
from pathlib import Path

import outlast
from outlast.hosts.agent.syscalls import PRIVATE_PLACES
from outlast.registry import installed_plugins

_PROGRAM_FOLDERS: ContextVar[tuple[str, ...]] = ContextVar("program_folders", default=())
"""The directories of a user's program that new labs must not hide."""


def _hidden_folders(paths: Iterable[str]) -> tuple[str, ...]:
    """Return the top directories, such as /tmp/shop, of those paths that exist and that a lab would hide."""
    places = [
        place
        for path in paths
        if os.access(path, os.F_OK)
        for place in (Path(path).absolute(), Path(path).resolve())
    ]
    tops = (top for place in places for top in (place, *place.parents) if str(top.parent) in PRIVATE_PLACES)
    return tuple(sorted({str(top) for top in tops if top.is_dir() and not top.is_relative_to("/run")}))


def code_folders() -> list[Path]:
    """Return the directories that Outlast and its plugins are imported from, editable installs included."""
    packages = [outlast, *(sys.modules[plugin.package.partition(".")[0]] for plugin in installed_plugins())]
    places = (place for package in packages for place in getattr(package, "__path__", [package.__file__]))
    return list(dict.fromkeys(Path(place).parent for place in places))

"""Mounts the running Python interpreter into containers, so that an image does not need its own Python.

The interpreter is mounted together with its dynamic loader and C library under ``MACHINE``, where they hide
none of the image's files. A wrapper script at ``sys.executable`` starts the interpreter, and packages keep
their paths, so commands are the same inside and outside the container.

Sources: ld.so(8); Python's documentation of PYTHONHOME, and Modules/getpath.py for PYTHONEXECUTABLE.
"""

from __future__ import annotations

import hashlib
import os
import shlex
import site
import sys
from functools import cache
from pathlib import Path
from typing import Final

from outlast._internal.base.files import atomic_path
from outlast._internal.lab.hosts.code_folders import code_folders
from outlast._internal.lab.hosts.state import cache_folder

MACHINE: Final = Path("/opt/outlast/machine")


def is_mounted() -> bool:
    """Return whether this process runs in a container, on the machine's Python mounted under ``MACHINE``."""
    return Path(sys.base_prefix).is_relative_to(MACHINE)


def binds() -> dict[Path, Path]:
    """Return the read-only mounts, as a mapping from the path in the container to the path on the machine."""
    python, home = Path(sys.executable).resolve(), Path(sys.base_prefix).resolve()
    sites = (*site.getsitepackages(), site.getusersitepackages())
    packages = [*code_folders(), *(Path(entry) for entry in sys.path if entry in sites)]
    (loader,) = _loaded("ld-")
    libraries = list(dict.fromkeys(file.parent for file in (*_loaded("libpython"), loader)))
    variables = {
        "PYTHONHOME": _inside(home),
        "PYTHONPATH": os.pathsep.join(map(str, packages)),
        "PYTHONEXECUTABLE": sys.executable,
    }
    command = [_inside(loader), "--library-path", os.pathsep.join(map(_inside, libraries)), _inside(python)]
    exports = shlex.join(f"{name}={value}" for name, value in variables.items())
    return {
        **{Path(_inside(folder)): folder for folder in (home, python.parent, *libraries)},
        **{folder: folder for folder in packages},
        Path(sys.executable): _script(f'#!/bin/sh\nexport {exports}\nexec {shlex.join(command)} "$@"\n'),
    }


def _inside(path: Path) -> str:
    return f"{MACHINE}{path}"


@cache
def _loaded(prefix: str) -> frozenset[Path]:
    """Return this process's loaded shared objects whose names start with ``prefix``. Source: proc_pid_maps(5)."""
    files = (Path(line.split(maxsplit=5)[-1]) for line in Path("/proc/self/maps").read_text().splitlines())
    return frozenset(file for file in files if file.name.startswith(prefix) and ".so" in file.name)


def _script(text: str) -> Path:
    path = cache_folder() / f"python-{hashlib.sha256(text.encode()).hexdigest()[:16]}"
    if not path.exists():
        with atomic_path(path) as new:
            new.write_text(text)
            new.chmod(0o755)
    return path

"""Gives a program a private view of its directory, in the worker's mount namespace.

What the program writes there is deleted with the lab, except in the directories that stay shared.
"""

from __future__ import annotations

import contextlib
import os
import shutil
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import HostError
from outlast._internal.lab.hosts.agent import syscalls

STORE: Final = "application-directory"
"""The directory on the clients' host that receives the writes to the program's private working directory.

The set-up commands and the program share it, so the program sees the files that the set-up wrote.
"""
COPY_BYTES_MAX: Final = 512 << 20
_NOT_COPIED: Final = ("node_modules", ".git")


def make_private(folder: Path, store: Path, shared: Sequence[Path]) -> None:
    """Mount an overlay on ``folder``, or a copy of it if an overlay is not possible. Raises OSError and HostError.

    Args:
        shared: The directories to which Outlast itself writes. They stay shared, even if they are inside ``folder``.
    """
    store.mkdir(exist_ok=True)
    with contextlib.ExitStack() as opened:
        inside = {path: opened.enter_context(_handle(path)) for path in shared if path.is_relative_to(folder)}
        try:
            _mount_overlay(folder, store)
        except OSError:  # for example, the store is on an overlay itself, as in a container
            _mount_copy(folder, store / "copy", shared)
        for path, handle in inside.items():
            path.mkdir(parents=True, exist_ok=True)
            syscalls.mount(handle, str(path), None, syscalls.MS_BIND | syscalls.MS_REC)


@contextlib.contextmanager
def _handle(path: Path) -> Iterator[str]:
    """Yield an alias for a directory.

    Later mounts cannot hide the alias, and it is safe in mount options, because it has no comma or colon.
    """
    descriptor = os.open(path, os.O_PATH | os.O_DIRECTORY)
    try:
        yield f"/proc/self/fd/{descriptor}"
    finally:
        os.close(descriptor)


def _mount_overlay(folder: Path, store: Path) -> None:
    for name in ("upper", "work"):
        (store / name).mkdir(exist_ok=True)
    with _handle(folder) as lower, _handle(store) as own:
        options = f"lowerdir={lower},upperdir={own}/upper,workdir={own}/work,userxattr"
        syscalls.mount("overlay", str(folder), "overlay", 0, options)
        # OverlayFS creates this directory with mode 0. Without this chmod, only root could remove the lab.
        Path(own, "work/work").chmod(0o700)


def _mount_copy(folder: Path, copy: Path, shared: Sequence[Path]) -> None:
    """Mount a private copy of ``folder`` over it.

    Virtual environments, ``node_modules`` and ``.git`` are large, so they are mounted read-only instead.
    """
    files, mounted = _contents(folder, shared)
    if not copy.exists():
        if sum(path.lstat().st_size for path in files) > COPY_BYTES_MAX:
            raise HostError(
                f"cannot give the program a private {folder}: an overlay cannot be mounted here, and it has more than "
                f"{COPY_BYTES_MAX >> 20} MiB to copy. Start it in a smaller directory, or share this one with "
                "--jobs 1 --set workload.command.private_directory=false"
            )
        copy.mkdir()
        for path in (*files, *mounted):
            place = copy / path.relative_to(folder)
            if path.is_symlink() or path.is_file():
                shutil.copy2(path, place, follow_symlinks=False)
            elif path.is_dir():
                place.mkdir()
    for path in mounted:
        place = copy / path.relative_to(folder)
        syscalls.mount(str(path), str(place), None, syscalls.MS_BIND | syscalls.MS_REC)
        syscalls.set_read_only(str(place), True, recursive=True)
    syscalls.mount(str(copy), str(folder), None, syscalls.MS_BIND | syscalls.MS_REC)


def _contents(folder: Path, left_out: Sequence[Path]) -> tuple[list[Path], list[Path]]:
    """Return the paths to copy, with each directory before its entries, and the directories to mount read-only."""
    files: list[Path] = []
    mounted: list[Path] = []
    unread = [folder]
    while unread:
        for path in unread.pop().iterdir():
            if path in left_out or not (path.is_symlink() or os.access(path, os.R_OK)):
                continue
            if path.is_symlink() or not path.is_dir():
                files.append(path)
            elif path.name in _NOT_COPIED or (path / "pyvenv.cfg").exists():
                mounted.append(path)
            else:
                files.append(path)
                unread.append(path)
    return files, mounted

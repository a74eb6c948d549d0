"""Copies the user's files for a temporary copy of a Compose project.

Nothing here writes outside the directory that the caller passes as ``root``.
"""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import stat
from collections.abc import Collection, Iterable, Iterator, Mapping
from itertools import islice
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import ConfigError
from outlast._internal.lab.hosts.state import state_folder

COPY_MAX_BYTES: Final = 1 << 30
COPY_MAX_FILES: Final = 50_000
_TEXT_MAX_BYTES: Final = 256 << 10
_TEXTS_MAX: Final = 5_000
_MACHINE_TREES: Final = ("/proc", "/sys", "/dev", "/var/lib/docker", "/run/docker", "/run/containerd")
_DATA_MARKS: Final = ("PG_VERSION", "member/wal", "version-2", "raft/raft.db", "archive.info", "backup.info")
"""The paths that identify a data directory of PostgreSQL, etcd, ZooKeeper, Consul or pgBackRest."""
_ARCHIVED_WAL: Final = re.compile(r"[0-9A-F]{24}\b.*|[0-9A-F]{8}\.history.*")


def uncopyable_reason(path: Path) -> str:
    """Return why a mounted path cannot be replaced by a copy, or "" if it can."""
    real = _real(path)
    if real.name in ("docker.sock", "podman.sock", "containerd.sock"):
        return "is Docker's socket, which gives control of this machine"
    if str(real) in ("/", "/run") or any(real.is_relative_to(tree) for tree in _MACHINE_TREES):
        return "is a part of this machine"
    try:
        mode = real.stat().st_mode
    except FileNotFoundError:  # Docker creates a directory for a missing path
        return ""
    except OSError as error:
        return f"cannot be copied: {error.strerror}"
    return "" if stat.S_ISREG(mode) or stat.S_ISDIR(mode) else "is a socket, a pipe or a device"


class CopiedPaths:
    """Copies files and directories into ``root``: ``/a/b`` becomes ``root/a/b``, so that nested mounts stay nested.

    Data directories and archived WAL are left out. A copy of a running server's files would be inconsistent. The copy
    would also not match the data in the project's volumes, because the copied project starts with empty volumes.

    Attributes:
        emptied: The directories whose contents ``scan`` left out, wholly or in part.
    """

    def __init__(self, root: Path) -> None:
        self.root = root
        self.sources: set[Path] = set()
        self.emptied: set[Path] = set()

    def add(self, path: Path) -> Path:
        """Include a file or a directory, and return where its copy will be."""
        self.sources.add(_real(path))
        return below(self.root, _real(path))

    def scan(self) -> dict[Path, os.stat_result]:
        """Return everything that is to be copied. Raises ConfigError if it is unreadable or too large."""
        found: dict[Path, os.stat_result] = {}
        size_bytes = 0
        for source in sorted(self.sources):
            for path, status in _walk(source, self.emptied):
                if stat.S_ISREG(status.st_mode) and path not in found:
                    size_bytes += status.st_size
                    if not os.access(path, os.R_OK):
                        raise ConfigError(
                            "cannot be read, and so not copied", file=str(path), hint="run as root"
                        )
                found[path] = status
                if size_bytes > COPY_MAX_BYTES or len(found) > COPY_MAX_FILES:
                    raise ConfigError(
                        f"too large to copy: the limit is {COPY_MAX_BYTES >> 30} GiB in {COPY_MAX_FILES:,} files",
                        file=str(source),
                        hint="mount less of it, in an override file that you pass with another --compose",
                    )
        return found

    def write(self, edits: Mapping[Path, bytes]) -> dict[Path, tuple[int, int]]:
        """Copy the files. A file whose path is in `edits` gets the content from `edits` instead of its own.

        Return the owner and group that each copy should have.
        """
        found = self.scan()
        for path, status in found.items():
            target = below(self.root, path)
            target.parent.mkdir(parents=True, exist_ok=True)
            if stat.S_ISDIR(status.st_mode):
                target.mkdir(exist_ok=True)
            elif path in edits:
                target.write_bytes(edits[path])
            else:
                shutil.copyfile(path, target, follow_symlinks=False)
        for path, status in reversed(found.items()):
            if not stat.S_ISLNK(status.st_mode):
                below(self.root, path).chmod(stat.S_IMODE(status.st_mode))
        return {below(self.root, path): (status.st_uid, status.st_gid) for path, status in found.items()}


def _walk(top: Path, emptied: set[Path]) -> Iterator[tuple[Path, os.stat_result]]:
    """Yield the directories, files and links of a tree, parents first. Links are not followed."""
    pending, own = [top], _real(state_folder())
    while pending:
        path = pending.pop()
        with contextlib.suppress(FileNotFoundError, PermissionError):
            status = path.lstat()
            if stat.S_IFMT(status.st_mode) in (stat.S_IFDIR, stat.S_IFREG, stat.S_IFLNK):
                yield path, status
            if stat.S_ISDIR(status.st_mode) and path != own:
                is_data = any(os.path.lexists(path / mark) for mark in _DATA_MARKS)
                if is_data or not os.access(path, os.R_OK | os.X_OK):
                    emptied.add(path)
                    continue
                for child in path.iterdir():
                    if _ARCHIVED_WAL.fullmatch(child.name):
                        emptied.add(path)
                    else:
                        pending.append(child)


def small_texts(tops: Iterable[Path], skipped: Collection[Path]) -> Iterator[tuple[str, str]]:
    """Yield the path and text of files below `tops` that could be configuration or scripts, up to a limit."""
    for top in tops:
        for path, status in islice(_walk(_real(top), set()), _TEXTS_MAX):
            is_small = stat.S_ISREG(status.st_mode) and status.st_size <= _TEXT_MAX_BYTES
            if (
                is_small
                and path not in skipped
                and path.suffix not in (".md", ".log")
                and ".git" not in path.parts
            ):
                with contextlib.suppress(OSError):
                    yield str(path), path.read_text(errors="replace")


def write_overlay(root: Path, files: Iterable[Path], edits: Mapping[Path, bytes]) -> None:
    """Mirror this machine's file system at `root` with symlinks, but write the files in `edits` with new content.

    `files` are the Compose files. When Compose reads them from the mirror, it sees the edits and still finds any
    other file that they include.
    """
    directories = {parent for path in (*files, *edits) for parent in path.parents}
    for directory in sorted(directories):
        below(root, directory).mkdir(mode=0o700)
        with contextlib.suppress(PermissionError):
            for child in set(directory.iterdir()) - directories:
                if _real(child) in edits:
                    below(root, child).write_bytes(edits[_real(child)])
                elif _real(child) in directories:  # another way to a directory that may have edits
                    below(root, child).symlink_to(below(root, _real(child)))
                else:
                    below(root, child).symlink_to(child)


def below(root: Path, path: Path) -> Path:
    """Return the location of an absolute path in the mirror tree at `root`."""
    return root.joinpath(*path.parts[1:])


def _real(path: Path) -> Path:
    return Path(os.path.realpath(path))  # unlike Path.resolve, this does not raise for a symlink loop

"""Lists the files under the paths that the user gave, and finds any "directory of hosts" among them.

A directory of hosts has a ``hosts`` file and one subdirectory for each host.
"""

# Paths are strings here, because pathlib is several times slower on a large repository.
# ruff: noqa: PTH100, PTH112, PTH113, PTH118, PTH120
from __future__ import annotations

import os
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Final

from outlast._internal.base.config.formats.text import decode_leniently
from outlast._internal.base.config.user_files import read_bounded
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.discovery.file_names import is_spare_directory, kind_by_name

ENTRIES_MAX: Final = 200_000
_HOSTS_BYTES_MAX: Final = 1 << 16
_VENDORED: Final = frozenset(
    {
        *("node_modules", "bower_components", "vendor", "vendored", "third_party", "third-party"),
        *("venv", "site-packages", "dist-packages", "__pycache__", "ansible_collections"),
    }
)
_HIDDEN_CREDENTIALS: Final = (".pgpass", ".pcppass", ".pgpoolkey")
_INVENTORY: Final = re.compile(r"(?m)^[ \t]*(\[[\w:-]+\]|all:|[^#\n]*\bansible_\w+[=:])")


@dataclass(frozen=True)
class ListedFile:
    """A file that has not been opened yet.

    Attributes:
        path: The path as the user would write it.
        parts: The path's components, relative to the common parent directory of all arguments.
        root: The argument under which the file was found, or "" if the user named the file itself.
        is_regular: False for a special file, a directory that cannot be listed, or a link found in a directory.
    """

    path: str
    parts: tuple[str, ...]
    root: str
    is_regular: bool

    @property
    def name(self) -> str:
        """The file's name without the directory."""
        return self.parts[-1]

    @property
    def boundary(self) -> str:
        """The directory that the file must not lead out of, or "" if it is not a link or the user named it."""
        return "" if self.is_regular else self.root

    @cached_property
    def absolute_path(self) -> str:
        """The file's absolute path, with links not resolved."""
        return os.path.abspath(self.path)


@dataclass(slots=True)
class FileListing:
    """The files that were found under the path arguments.

    Attributes:
        top: The absolute path of the arguments' common parent directory.
        loose: The files that are not in ``on_hosts``. Their location does not show which host uses them.
        on_hosts: The files of a "directory of hosts", which has a ``hosts`` file and one subdirectory for each
            host.
        skipped: Why the review leaves out each candidate file or directory, unless a cluster turns out to use it.
        unreadable: Why each of the loose files that cannot be read is unreadable.
    """

    top: str
    loose: list[ListedFile] = field(default_factory=list)
    on_hosts: list[ListedFile] = field(default_factory=list)
    host_directories: list[str] = field(default_factory=list)
    skipped: dict[str, str] = field(default_factory=dict)
    unreadable: dict[str, str] = field(default_factory=dict)


def list_files(arguments: Sequence[str]) -> FileListing:
    """List the files, without vendored and hidden ones except passwords and pg_autoctl's. Raises ConfigError."""
    for argument in arguments:
        if not os.path.lexists(argument):
            raise ConfigError("there is no such file or directory", file=argument)
    paths = list(dict.fromkeys(str(Path(argument)) for argument in arguments))
    absolute = [os.path.abspath(path) for path in paths]
    listing = FileListing(
        os.path.commonpath([path if os.path.isdir(path) else os.path.dirname(path) for path in absolute])
    )
    for path, full in zip(paths, absolute, strict=True):
        parts = Path(full).relative_to(listing.top).parts
        if os.path.isdir(path):
            _walk(listing, path, parts)
        else:
            listing.loose.append(ListedFile(path, parts, "", os.path.isfile(path)))
    # Deduplicate, because the arguments may overlap.
    listing.loose = sorted({file.parts: file for file in listing.loose}.values(), key=lambda file: file.parts)
    listing.host_directories = list(
        {os.path.abspath(path): path for path in listing.host_directories}.values()
    )
    return listing


def _walk(listing: FileListing, root: str, root_parts: tuple[str, ...]) -> None:
    waiting, count = [(root, root_parts, False)], 0
    while waiting:
        directory, parts, is_on_host = waiting.pop()
        try:
            with os.scandir(directory) as scanned:
                entries = {entry.name: entry for entry in scanned}
        except OSError as error:
            if directory == root:
                raise ConfigError(f"cannot read the directory: {error.strerror}", file=root) from None
            if not is_on_host:
                listing.loose.append(ListedFile(directory, parts, root, is_regular=False))
            continue
        if (count := count + len(entries)) > ENTRIES_MAX:
            raise ConfigError(
                f"the directory has more than {ENTRIES_MAX:,} files",
                file=root,
                hint="name the directories or the files of your clusters",
            )
        if "pyvenv.cfg" in entries and directory != root:
            continue
        holds_hosts = (
            not is_on_host and "hosts" in entries and _holds_hosts(directory, is_named=directory == root)
        )
        if holds_hosts and not any(is_spare_directory(name, ()) for name in parts[len(root_parts) :]):
            listing.host_directories.append(directory)
        for name, entry in entries.items():
            path = name if directory == "." else os.path.join(directory, name)
            if name == ".config" and entry.is_dir(follow_symlinks=False) and _has_autoctl_files(path):
                waiting.append((f"{path}/pg_autoctl", (*parts, name, "pg_autoctl"), is_on_host))
                continue
            if name in _VENDORED or (name.startswith(".") and name not in _HIDDEN_CREDENTIALS):
                if (
                    not is_on_host
                    and name != ".git"
                    and (entry.is_dir(follow_symlinks=False) or kind_by_name(name))
                ):
                    listing.skipped[path] = "it is hidden or vendored"
                continue
            if not entry.is_dir(follow_symlinks=False):
                files = listing.on_hosts if is_on_host or holds_hosts else listing.loose
                files.append(ListedFile(path, (*parts, name), root, entry.is_file(follow_symlinks=False)))
            # Skip the subdirectories of a data directory, because the main configuration files are at its top level.
            elif "PG_VERSION" not in entries:
                is_host = holds_hosts and (os.path.isdir(f"{path}/etc") or name in _hosts_words(directory))
                waiting.append((path, (*parts, name), is_on_host or is_host))


def _has_autoctl_files(config_home: str) -> bool:
    directory = f"{config_home}/pg_autoctl"
    return os.path.isdir(directory) and not Path(directory).is_symlink()


def has_hosts(path: str) -> bool:
    """Return whether a directory has a ``hosts`` file and a host's subdirectory, such as ``db1/etc``.

    An Ansible inventory may also be named ``hosts``, and does not count.
    """
    try:
        is_shaped = Path(path, "hosts").is_file() and any(Path(path).glob("*/etc"))
    except OSError:
        return False
    return is_shaped and not _INVENTORY.search(_hosts_text(path))


def _holds_hosts(directory: str, *, is_named: bool) -> bool:
    """Return whether a directory has a ``hosts`` file and one subdirectory for each host.

    Unless the user named the directory, its ``hosts`` file must also list one of the subdirectories.
    """
    if not has_hosts(directory):
        return False
    return is_named or any(
        etc.parent.name in _hosts_words(directory) for etc in Path(directory).glob("*/etc")
    )


def _hosts_words(directory: str) -> list[str]:
    return re.sub("#.*", "", _hosts_text(directory)).split()


def _hosts_text(directory: str) -> str:
    try:
        return decode_leniently(read_bounded(os.path.join(directory, "hosts"), _HOSTS_BYTES_MAX))
    except ConfigError:  # The error is reported later, when the directory is loaded.
        return ""

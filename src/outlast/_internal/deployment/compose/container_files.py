"""The configuration files and scripts that a container gets from mounts, configs and its Dockerfile."""

# Use os.path: unlike pathlib, it does not raise an error for a user's path that is too long or unreadable.
# ruff: noqa: PTH112, PTH113, PTH118, PTH119, PTH207
from __future__ import annotations

import glob
import os
import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property
from itertools import islice
from typing import Final

from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.compose.images import IMAGE_DIRECTORY
from outlast._internal.deployment.compose.shell import embedded
from outlast._internal.deployment.compose.variables import Text

FOLDER_ENTRIES_MAX: Final = 200_000
CONFIGURATION: Final = re.compile(
    r"\.(ya?ml|conf|cfg|ini|sh|bash|sql|te?m?pl|template|j2)(\.\w+)?$|entrypoint"
)
_CONFIGURATION_FOLDER: Final = re.compile(
    r"(initdb\.d|conf(\.d|igs?)?|scripts|^/etc/(patroni|postgresql))/?$"
)
_HOST_FOLDER: Final = re.compile(r"/(etc|var|run|var/run|var/lib/docker|(proc|sys|dev)(/.*)?)?")
"""Host directories that monitoring agents mount. They are not part of the project, so they are not read."""


@dataclass(frozen=True)
class ContainerFile:
    """A file that a container gets from the project.

    Attributes:
        target: The path in the container.
        origin: The file's path in the project, or its inline content. ``origin.at`` is the line of the Compose file
            or Dockerfile that refers to the file.
        is_inline: Whether ``origin`` is the content rather than a path.
    """

    target: str
    origin: Text
    is_inline: bool = False

    @property
    def name(self) -> str:
        """The file's name in the container."""
        return os.path.basename(self.target)

    @cached_property
    def source(self) -> Source | None:
        """The file's content, or None if it is missing, too large or not text."""
        try:
            return embedded(self.origin) if self.is_inline else Source.read(str(self.origin))
        except ConfigError:
            return None


def copied_files(origin: Text, target: str) -> list[ContainerFile]:
    """Return the configuration files that a Dockerfile's ``COPY origin target`` adds. ``origin`` may have wildcards."""
    found = []
    for path in _listed(glob.iglob(origin), origin) or [str(origin)]:
        into_folder = not os.path.isdir(path) and (IMAGE_DIRECTORY.search(target) or path != origin)
        found += mounted_files(
            Text(path, origin.at), os.path.join(target, os.path.basename(path)) if into_folder else target
        )
    return found


def mounted_files(origin: Text, target: str) -> list[ContainerFile]:
    """Return the configuration files that a mount provides, from a file or from two levels of a directory."""
    target = os.path.normpath(target)
    if not os.path.isdir(origin):
        is_wanted = (
            CONFIGURATION.search(origin)
            or CONFIGURATION.search(target)
            or _CONFIGURATION_FOLDER.search(target)
        )
        return [ContainerFile(target, origin)] if is_wanted else []
    if _HOST_FOLDER.fullmatch(origin) or os.path.isfile(f"{origin}/PG_VERSION"):
        return []
    paths = [path for depth in ("*", "*/*") for path in _listed(glob.iglob(depth, root_dir=origin), origin)]
    return [
        ContainerFile(os.path.join(target, path), Text(os.path.join(origin, path), origin.at))
        for path in paths
        if CONFIGURATION.search(os.path.basename(path)) and os.path.isfile(os.path.join(origin, path))
    ]


def _listed(paths: Iterator[str], origin: Text) -> list[str]:
    """Return the paths that a mount or a ``COPY`` matches, sorted. Raises ConfigError if there are too many."""
    listed = sorted(islice(paths, FOLDER_ENTRIES_MAX + 1))
    if len(listed) > FOLDER_ENTRIES_MAX:
        raise origin.at.error(
            f"{origin} has more than {FOLDER_ENTRIES_MAX:,} entries, which is Outlast's limit"
        )
    return listed

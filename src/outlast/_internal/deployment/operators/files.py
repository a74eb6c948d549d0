"""Opens the files that may be Kubernetes manifests."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.discovery.file_names import is_spare_directory
from outlast._internal.deployment.discovery.files import unreadable_reason
from outlast._internal.deployment.discovery.walk import ListedFile
from outlast._internal.deployment.formats.manifests import MANIFEST_BYTES_MAX
from outlast._internal.deployment.hosts import HostFile

_NAME: Final = re.compile(r".*\.(ya?ml|json)(\.(j2|jinja2?|tpl|tmpl|tftpl|template|in))?|Kustomization")


def manifest_paths(listed: Sequence[ListedFile]) -> Iterator[str]:
    """Yield the files that the user named, and the YAML and JSON files in the user's directories.

    Subdirectories that hold old copies are skipped.
    """
    for file in listed:
        if not file.root or _may_be_manifest(file):
            yield file.path


def _may_be_manifest(file: ListedFile) -> bool:
    if not _NAME.fullmatch(file.name) or any(map(_holds_old_copies, file.parts[:-1])):
        return False
    return file.is_regular or not unreadable_reason(Path(file.path), Path(file.root))


def _holds_old_copies(directory: str) -> bool:
    """Return whether a directory's name suggests that it holds outdated copies of files.

    ``backup`` and ``backups`` do not count, because they usually hold the manifests that configure backups.
    """
    return directory.lower() not in ("backup", "backups") and is_spare_directory(directory, ())


def read_manifest(path: str) -> Source | None:
    """Return a file's text, or None if it is unreadable, not a regular file, or larger than ``MANIFEST_BYTES_MAX``."""
    if not os.path.isfile(path):  # noqa: PTH113 - unlike pathlib, this never raises for an invalid name
        return None
    try:
        with open(path, "rb") as file:  # noqa: PTH123 - pathlib is slower
            size = os.fstat(file.fileno()).st_size
            content = file.read(size) if size <= MANIFEST_BYTES_MAX else None
    except OSError:
        return None
    return None if content is None else Source(path, HostFile(content).as_written.text)

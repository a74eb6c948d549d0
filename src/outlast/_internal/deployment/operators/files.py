"""Opens the files that may be Kubernetes manifests."""

from __future__ import annotations

import re
from typing import Final

from outlast._internal.base.config.formats.text import decode_leniently
from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.config.user_files import read_bounded
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.discovery.file_names import is_spare_directory
from outlast._internal.deployment.discovery.walk import ListedFile
from outlast._internal.deployment.formats.manifests import MANIFEST_BYTES_MAX
from outlast._internal.deployment.formats.yaml import YamlLimitError

_NAME: Final = re.compile(r".*\.(ya?ml|json)(\.(j2|jinja2?|tpl|tmpl|tftpl|template|in))?|Kustomization")


def may_be_manifest(file: ListedFile) -> bool:
    """Return whether the user named a file, or it is YAML or JSON and is not in a directory of old copies."""
    return not file.root or (
        bool(_NAME.fullmatch(file.name)) and not any(map(_holds_old_copies, file.parts[:-1]))
    )


def _holds_old_copies(directory: str) -> bool:
    """Return whether a directory's name suggests that it holds outdated copies of files.

    ``backup`` and ``backups`` do not count, because they usually hold the manifests that configure backups.
    """
    return directory.lower() not in ("backup", "backups") and is_spare_directory(directory, ())


def read_manifest(path: str, root: str = "") -> Source | None:
    """Return a file's text, or None if it is unreadable, or is a link out of ``root``.

    Raises YamlLimitError if it has Kubernetes resources, and is larger than ``MANIFEST_BYTES_MAX``.
    """
    try:
        content = read_bounded(path, MANIFEST_BYTES_MAX, root)
    except ConfigError:
        return None
    if len(content) <= MANIFEST_BYTES_MAX:
        return Source(path, decode_leniently(content))
    if b"apiVersion" in content.replace(b"\0", b""):  # It may be UTF-16.
        raise YamlLimitError(
            f"it is larger than {MANIFEST_BYTES_MAX >> 20} MiB, the limit for manifests", file=path
        )
    return None

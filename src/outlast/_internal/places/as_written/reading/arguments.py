"""Classifies the arguments of ``outlast assess``: attached clusters, presets, cluster files and files to import."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.document import Document, read_document, read_text
from outlast._internal.base.config.loader import FORMATS, PRESETS, clusters_in
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.discovery.kinds import top_keys
from outlast._internal.translate.other_files import format_of

if TYPE_CHECKING:
    pass

# Use os.path: unlike pathlib, it does not raise an error for a user's path that is too long or unreadable.
# ruff: noqa: PTH110


def document_at(argument: str) -> Document | None:
    """Return the parsed file that an argument names, or None if it is unreadable or clearly another program's."""
    try:
        keys = top_keys(read_text(Path(argument)))
        if keys & {"apiVersion", "restapi"} and not keys & {
            "system",
            "nodes",
            "files",
            "timeline",
            "workload",
        }:
            return None
        return read_document(Path(argument))
    except ConfigError:
        return None


def is_described(argument: str) -> bool:
    """Return whether an argument is meant as a preset or a cluster file. Raises ConfigError for a drill file."""
    if argument in PRESETS or not os.path.exists(argument):
        return True
    document = document_at(argument)
    if document is None:
        return False
    keys = document.data.keys()
    if keys & {"timeline", "workload"}:
        raise ConfigError(
            "this is a drill file, not a cluster configuration",
            file=argument,
            hint=f"run it with `outlast drill {argument}`",
        )
    try:
        clusters_in(document, argument, (), None)
    except ConfigError:
        is_known = all(map(ClusterSpec.has_setting, keys)) or any(key in FORMATS for key in keys)
        return "system" in keys or (format_of(argument) is None and (is_known or "nodes" in keys))
    return True


def is_cluster_file(argument: str) -> bool:
    """Return whether an argument is an existing cluster file. Raises ConfigError for a drill file."""
    return os.path.isfile(argument) and is_described(argument)  # noqa: PTH113


def document_with_files(argument: str) -> Document | None:
    """Return the parsed cluster file that an argument names, if the file has the key ``files``; otherwise None."""
    document = document_at(argument) if os.path.isfile(argument) else None  # noqa: PTH113
    return document if document and "files" in document.data and is_described(argument) else None


def listed_files(document: Document) -> tuple[list[str], str | None]:
    """Return the paths under the key ``files``, and the name in ``stack.cluster``. Raises ConfigError."""
    listed = document.data["files"]
    paths = listed if isinstance(listed, list) else [listed]
    if not paths or not all(isinstance(path, str) and path for path in paths):
        raise document.error("must be a directory or a list of files", ("files",))
    file = Path(document.place(()).file)
    base = file.parent if file.is_file() else Path()
    own = document.data.get("stack")
    cluster = own.get("cluster") if isinstance(own, dict) else None
    if not isinstance(cluster, str | None):
        raise document.error("must be a cluster's name, in quotes", ("stack", "cluster"))
    return [str(base / str(path)) for path in paths], cluster

"""Lets ``write_config`` take the argument of release 0.2."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.postgres.backups import backup


def write_config(spec: ClusterSpec | Path | None = None, folder: Path | None = None) -> None:
    """Write a lab's pgbackrest.conf. If only the lab's directory is given, the file has the default options."""
    if isinstance(spec, Path):
        spec, folder = None, spec
    if folder is None:
        raise TypeError("write_config() needs folder")
    backup.write_config(spec or ClusterSpec(system="streaming"), folder)


replacements = SimpleNamespace(write_config=write_config)

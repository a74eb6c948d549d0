"""Lets ``watchdog_document`` take the arguments of release 0.2."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import Any

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.hosts.base import Host
from outlast._internal.systems.patroni import settings


def watchdog_document(
    spec: ClusterSpec, folder: Path | Host | None = None, *, host: Host | None = None
) -> dict[str, Any]:
    """Return Patroni's watchdog settings for a host, or for a host's directory."""
    given = host or folder
    if given is None:
        raise TypeError("watchdog_document() needs folder or host")
    return settings.watchdog_document(spec, given if isinstance(given, Path) else given.folder)


replacements = SimpleNamespace(watchdog_document=watchdog_document)

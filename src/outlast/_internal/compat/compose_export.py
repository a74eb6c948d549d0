"""The Compose export as earlier releases offered it."""

from __future__ import annotations

from pathlib import Path

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.monitoring.compose_export.project import project_of


def compose_project(spec: ClusterSpec) -> dict[str, str]:
    """Return a project's files by name, with new passwords. Raises UnavailableError for an unsupported cluster."""
    return project_of(spec, Path()).files

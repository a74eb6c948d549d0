"""Holds a public function that Outlast no longer uses. ``moved.txt`` keeps its old import path working."""

from __future__ import annotations

from outlast._internal.places.attached.managers import PrimaryManager
from outlast._internal.places.attached.spec import AttachedSpec


def manager_of(attached: AttachedSpec) -> PrimaryManager | None:
    """Return a client of an attached cluster's manager, or None if the manager is unknown."""
    return attached.attachment.manager(attached.access) if attached.attachment else None

"""A public function that Outlast itself does not use. It is kept for compatibility, and ``moved.txt`` exports it."""

from __future__ import annotations

from outlast.plugins.attached.managers import PrimaryManager
from outlast.plugins.attached.spec import AttachedSpec


def manager_of(attached: AttachedSpec) -> PrimaryManager | None:
    """Return a client of an attached cluster's manager, or None if the manager is unknown."""
    return attached.attachment.manager(attached.access) if attached.attachment else None

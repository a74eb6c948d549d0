"""The lab runtime for attached clusters.

It starts no hosts. Here, a lab is only the directory in which ``outlast attach`` records an existing cluster.
"""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.hosts.attached.lab import AttachedLab
from outlast._internal.lab.hosts.base import Ability, Lab
from outlast._internal.lab.hosts.runtimes import AdoptsClusters, LabPlan

if TYPE_CHECKING:
    from outlast._internal.lab.interfaces.system import System


class AttachedRuntime:
    """Implements ``Runtime`` and ``AdoptsClusters`` from ``lab.hosts.runtimes``."""

    def lacks(self, ability: Ability) -> str | None:
        """Return why Outlast cannot control a host's disk, memory or clock. It never can on an attached cluster."""
        return f"Outlast cannot control the {ability} of an attached cluster's hosts"

    async def create(self, folder: Path, plan: LabPlan) -> AttachedLab:
        """Raise UnavailableError, because Outlast cannot start an attached cluster."""
        raise UnavailableError(
            "Outlast cannot start an attached cluster",
            hint="start the cluster yourself, then run outlast attach",
        )

    def open(self, folder: Path) -> AttachedLab:
        """Open an existing lab."""
        return AttachedLab.open(folder)

    def remains(self, folder: Path) -> AttachedLab:
        """Return a handle that can delete Outlast's record of the cluster. It needs only the record's directory."""
        return AttachedLab(folder, ())

    def require(self, lab: Lab, act: str) -> None:
        """Raise UnavailableError unless the user has allowed the action."""
        # imported lazily: listing labs does not need pydantic
        from outlast._internal.places.attached.spec import attached

        attached(lab).require(act)

    def system(self) -> System[Any]:
        """Return the ``System`` plugin for attached clusters."""
        from outlast._internal.places.attached.system import (
            AttachedSystem,  # imported lazily: it loads psycopg
        )

        return AttachedSystem()


RUNTIME: Final[AdoptsClusters] = AttachedRuntime()

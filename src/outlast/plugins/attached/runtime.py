"""The runtime of attached clusters. It starts nothing: its labs are the records that ``outlast attach`` writes."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from outlast.errors import UnavailableError
from outlast.hosts.attached.lab import AttachedLab
from outlast.hosts.base import Ability, Lab
from outlast.hosts.runtimes import AdoptsClusters, LabPlan

if TYPE_CHECKING:
    from outlast.systems.system import System


class AttachedRuntime:
    """Implements ``Runtime`` and ``AdoptsClusters`` from ``outlast.hosts.runtimes``."""

    def lacks(self, ability: Ability) -> str | None:
        """Return why an ability is unavailable. Attached hosts have none of them."""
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
        """Return a handle that can destroy the lab, using only its directory."""
        return AttachedLab(folder, ())

    def require(self, lab: Lab, act: str) -> None:
        """Raise UnavailableError unless the user has allowed the action."""
        # imported lazily: listing labs does not need pydantic
        from outlast.plugins.attached.spec import attached

        attached(lab).require(act)

    def system(self) -> System[Any]:
        """Return the system of attached clusters."""
        from outlast.plugins.attached.system import AttachedSystem  # imported lazily: it loads psycopg

        return AttachedSystem()


RUNTIME: Final[AdoptsClusters] = AttachedRuntime()

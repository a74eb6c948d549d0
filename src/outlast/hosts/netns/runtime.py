"""Labs of namespaces, as ``hosts/runtimes.py`` asks for them."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from outlast.hosts import abilities
from outlast.hosts.base import Ability
from outlast.hosts.netns.lab import NetnsLab
from outlast.hosts.runtimes import LabPlan, Runtime


class NetnsRuntime:
    """See outlast.hosts.runtimes.Runtime."""

    def lacks(self, ability: Ability) -> str | None:
        """Return why hosts can't have something here, None when they can."""
        return abilities.lacks(ability)

    async def create(self, folder: Path, plan: LabPlan) -> NetnsLab:
        """Make a lab. Raises UnavailableError when the kernel refuses namespaces."""
        return await NetnsLab.create(
            folder, plan.subnet, plan.disks_for, plan.clocks_for, plan.shared, plan.visible, plan.volumes
        )

    def open(self, folder: Path) -> NetnsLab:
        """Find a lab again."""
        return NetnsLab.open(folder)

    def remains(self, folder: Path) -> NetnsLab:
        """Return a lab of which nothing but its folder is known."""
        return NetnsLab.nameless(folder)


RUNTIME: Final[Runtime] = NetnsRuntime()

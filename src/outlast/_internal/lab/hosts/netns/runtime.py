"""Implements the ``Runtime`` interface of ``lab/hosts/runtimes.py`` for labs that consist of Linux namespaces."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from outlast._internal.lab.hosts import abilities
from outlast._internal.lab.hosts.base import Ability
from outlast._internal.lab.hosts.netns.lab import NetnsLab
from outlast._internal.lab.hosts.runtimes import LabPlan, Runtime


class NetnsRuntime:
    """Creates and opens labs of Linux namespaces. Implements ``lab.hosts.runtimes.Runtime``."""

    def lacks(self, ability: Ability) -> str | None:
        """Return the reason why hosts lack an ability on this machine, or None if they have it."""
        return abilities.lacks(ability)

    async def create(self, folder: Path, plan: LabPlan) -> NetnsLab:
        """Create a lab. Raises UnavailableError if the kernel does not allow this user to create namespaces."""
        return await NetnsLab.create(
            folder, plan.subnet, plan.disks_for, plan.clocks_for, plan.shared, plan.visible, plan.volumes
        )

    def open(self, folder: Path) -> NetnsLab:
        return NetnsLab.open(folder)

    def remains(self, folder: Path) -> NetnsLab:
        """Return a handle that can destroy a lab, using only its directory."""
        return NetnsLab.nameless(folder)


RUNTIME: Final[Runtime] = NetnsRuntime()

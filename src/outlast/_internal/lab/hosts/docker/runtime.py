"""The Docker implementation of the runtime interface in ``lab/hosts/runtimes.py``."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from outlast._internal.lab.hosts import abilities
from outlast._internal.lab.hosts.base import Ability
from outlast._internal.lab.hosts.docker.lab import DockerLab
from outlast._internal.lab.hosts.runtimes import LabPlan, Runtime


class DockerRuntime:
    """Creates and opens labs of containers. Implements ``lab.hosts.runtimes.Runtime``."""

    def lacks(self, ability: Ability) -> str | None:
        """Return why containers on this machine lack a feature, such as their own clock, or None if they have it."""
        return abilities.lacks(ability)

    async def create(self, folder: Path, plan: LabPlan) -> DockerLab:
        """Create a lab. Raises UnavailableError if there is no usable Docker daemon."""
        return await DockerLab.create(folder, plan)

    def open(self, folder: Path) -> DockerLab:
        return DockerLab.open(folder)

    def remains(self, folder: Path) -> DockerLab:
        """Return a handle that can destroy the lab, without contacting its hosts."""
        return DockerLab.remains(folder)


RUNTIME: Final[Runtime] = DockerRuntime()

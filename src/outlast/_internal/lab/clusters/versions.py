"""Finds the versions of the programs that a cluster runs. A reader needs these versions to reproduce a run."""

from __future__ import annotations

import asyncio
import contextlib
from pathlib import Path
from typing import TYPE_CHECKING

from outlast.config.cluster import ClusterSpec
from outlast.errors import UnavailableError
from outlast.former_name import own_versions
from outlast.moved import moved_names
from outlast.report.postgresql_version import RAN
from outlast.systems.base import Cluster
from outlast.systems.builds import builds_in_use, describe_build, program_of
from outlast.systems.registry import system


async def versions(cluster: Cluster) -> dict[str, str]:
    """Return the version of Outlast and the known versions of the cluster's programs, by program name."""
    spec, kind = cluster.spec, system(cluster.spec.system)
    by_program = {**own_versions(), **kind.installed_versions(spec)}
    if spec.image:
        by_program["image"] = spec.image
    with contextlib.suppress(UnavailableError):
        for name in builds_in_use(spec):
            by_program[f"build of {name}"] = await asyncio.to_thread(
                describe_build, Path(program_of(spec, name))
            )
    return {**by_program, **await kind.reported_versions(cluster)}


def postgres_version(spec: ClusterSpec) -> str | None:
    """Return the PostgreSQL version of a lab without querying a server, or None if it is not known."""
    return system(spec.system).installed_versions(spec).get(RAN)


if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__)

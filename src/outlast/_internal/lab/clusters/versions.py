"""Finds the versions of the programs that a cluster runs. A reader needs these versions to reproduce a run."""

from __future__ import annotations

import asyncio
import contextlib
from pathlib import Path

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.former_name import own_versions
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.builds import builds_in_use, describe_build, program_of
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.results.report.postgresql_version import RAN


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

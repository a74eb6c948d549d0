"""Which programs a cluster runs, by version: a report without them cannot be repeated."""

from __future__ import annotations

import asyncio
import contextlib
import re
from importlib.metadata import PackageNotFoundError, version
from pathlib import Path
from typing import Final

import psycopg

from outlast.clusters.system_registry import is_external
from outlast.config.cluster import ClusterSpec
from outlast.errors import UnavailableError
from outlast.former_name import own_versions
from outlast.plugins.etcd.member import etcd_of
from outlast.plugins.etcd.section import chosen_etcd
from outlast.plugins.pg_auto_failover import keeper
from outlast.plugins.postgres.builds.chosen import postgres_of, postgres_origin
from outlast.plugins.repmgr import settings as repmgr
from outlast.systems.base import Cluster, HasPrimary, HasServers
from outlast.systems.builds import builds_in_use, describe_build, program_of
from outlast.systems.programs import self_description

ASK_TIMEOUT_S: Final = 5.0
_PROGRAMS: Final = {
    "pg_auto_failover": ("pg_auto_failover", "pg_autoctl"),
    "repmgr": ("repmgr", "repmgr"),
    "pgpool": ("Pgpool-II", "pgpool"),
}
"""By system: what it is called, and its program."""


async def versions(cluster: Cluster) -> dict[str, str]:
    """Return versions by program: Outlast's, and of what the cluster runs as far as it can be told."""
    by_program = own_versions()
    if chosen := postgres_version(cluster.spec):  # stands when no primary is left to ask
        by_program["PostgreSQL"] = chosen
    if isinstance(cluster, HasServers) and isinstance(cluster, HasPrimary):
        with contextlib.suppress(psycopg.Error, OSError, TimeoutError):
            node = await cluster.primary()
            if node is not None:
                async with await cluster.connect(node, timeout_s=ASK_TIMEOUT_S) as connection:
                    row = await (await connection.execute(b"SHOW server_version")).fetchone()
                    by_program["PostgreSQL"] = str(row[0]) if row is not None else "?"
    if cluster.spec.system == "patroni" and "patroni" not in cluster.spec.bin:
        with contextlib.suppress(PackageNotFoundError):
            by_program["Patroni"] = version("patroni")
    spec = cluster.spec
    if spec.image:
        by_program["image"] = spec.image
    with contextlib.suppress(UnavailableError):
        for name in builds_in_use(spec):
            by_program[f"build of {name}"] = await asyncio.to_thread(
                describe_build, Path(program_of(spec, name))
            )
        if "patroni" in builds_in_use(spec):
            by_program |= await _asked("Patroni", program_of(spec, "patroni"), None)
        if spec.system in _PROGRAMS:
            label, name = _PROGRAMS[spec.system]
            by_program |= await _asked(label, program_of(spec, name), spec.image)
        if spec.dcs or spec.system == "etcd":
            image = spec.image if chosen_etcd(spec.etcd) == "machine" else None
            by_program |= await _asked("etcd", etcd_of(spec), image)
    return by_program


def postgres_version(spec: ClusterSpec) -> str | None:
    """Return the version of the PostgreSQL that a lab runs, without asking a server; None if it has none."""
    if not spec.traits.has_servers or is_external(spec):
        return None
    find = {"pg_auto_failover": keeper.find, "repmgr": repmgr.find}.get(spec.system)
    try:
        return (find(spec.version, postgres_origin(spec)) if find else postgres_of(spec)).version
    except UnavailableError:
        return None


async def _asked(label: str, path: str, image: str | None) -> dict[str, str]:
    """Return the version that a program prints of itself, by its label; nothing when it says none."""
    printed = await asyncio.to_thread(self_description, path, "--version", image)
    number = re.search(r"\d+\.\d+(\.\d+)*", printed)
    return {label: number[0]} if number is not None else {}

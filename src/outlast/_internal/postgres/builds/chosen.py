"""Selects the PostgreSQL build that a cluster runs: the user's own, one in an image, or one on this machine."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.interfaces.builds import own_program
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.postgres.builds.install import Origin, PostgresInstall, find
from outlast._internal.postgres.own_data.section import EXTENSIONS
from outlast._internal.postgres.section import POSTGRESQL

PRELOADS: Final = ("shared_preload_libraries", "session_preload_libraries", "local_preload_libraries")


def postgres_origin(spec: ClusterSpec) -> Origin:
    """Return where to look for the cluster's PostgreSQL. Raises UnavailableError.

    That is the directory of the build that ``bin`` selects, or else the name of the cluster's image, or else None
    for the installations on this machine.
    """
    own = own_program(spec, system(spec.system).server_build(spec) if spec.bin else "postgres")
    return spec.image if own is None else own.parent


def postgres_of(spec: ClusterSpec) -> PostgresInstall:
    """Return the PostgreSQL build that a cluster runs.

    The build must match the cluster's version, ``bin``, ``image`` and ``tls`` settings. Among such builds, one that
    has the cluster's preloaded libraries and extensions is preferred. Raises UnavailableError if no build matches.
    """
    libraries = preloaded_libraries(spec)
    return find(
        spec.version,
        postgres_origin(spec),
        tls=spec.tls,
        libraries=libraries,
        prefer=spec.production_version,
        extensions=EXTENSIONS.of(spec),
    )


def preloaded_libraries(spec: ClusterSpec) -> list[str]:
    """Return the names of the libraries that a cluster's servers preload, without directories or ``.so``."""
    lists = [str(POSTGRESQL.of(spec).parameters.get(setting, "")) for setting in PRELOADS]
    names = (Path(name.strip().strip("\"'")).name for name in ",".join(lists).split(","))
    return [name.removesuffix(".so") for name in names if name]

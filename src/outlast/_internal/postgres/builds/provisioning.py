"""Downloads the PostgreSQL build that a cluster needs before its lab starts, if it is missing and the user agrees."""

from __future__ import annotations

from dataclasses import replace

from outlast._internal.base import extras
from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.interfaces.base import Progress
from outlast._internal.postgres.builds.chosen import postgres_of, preloaded_libraries
from outlast._internal.postgres.builds.extensions import can_fetch, described_lack
from outlast._internal.postgres.builds.fetch import fetch, fetched
from outlast._internal.postgres.builds.fetch_consent import VARIABLE, may_fetch
from outlast._internal.postgres.builds.install import CONTRIB, FETCHED, NEWEST_MAJOR, OLDEST_MAJOR
from outlast._internal.postgres.own_data.section import EXTENSIONS


async def provide_postgres(spec: ClusterSpec, progress: Progress) -> ClusterSpec:
    """Fetch the cluster's PostgreSQL if this machine lacks it, and return the spec to start.

    Most problems that a download would not solve are left to the cluster's plugin, which checks for them later.

    Raises:
        UnavailableError: A download is needed and was not allowed, or failed.
    """
    if spec.image or "postgres" in spec.bin:
        return spec
    if (need := _need(spec)) is not None and fetched(need[0]) is None:
        version, lack = need
        if error := extras.missing("fetch"):
            command = f"{error.hint} && outlast install postgresql {version}"
            raise UnavailableError(f"{lack}; to fetch it from conda-forge, run: {command}")
        if not await may_fetch(f"{lack}. Fetch PostgreSQL {version} from conda-forge (about 40 MB)?"):
            raise UnavailableError(
                f"{lack}; to fetch it from conda-forge, run: outlast install postgresql {version}",
                hint=f"to fetch it automatically, add --fetch or set {VARIABLE}=yes",
            )
        await fetch(version, progress)
    if spec.version is None and not spec.backup and (install := postgres_of(spec)).source == FETCHED:
        # Pin the version, so that a later download cannot change which PostgreSQL a running lab uses.
        return replace(spec, version=install.major)
    return spec


def _need(spec: ClusterSpec) -> tuple[str, str] | None:
    """Return the version to fetch and what this machine lacks, or None if a download would not help."""
    libraries = preloaded_libraries(spec)
    try:
        install = postgres_of(spec)
    except UnavailableError:
        major = spec.version or NEWEST_MAJOR
        wanted = f"PostgreSQL {spec.version}" if spec.version else "PostgreSQL"
        lack = f"{wanted}{' with OpenSSL support (required by tls=on)' if spec.tls else ''} is not installed"
    else:
        if (absent := install.lacking_extensions(EXTENSIONS.of(spec))) and can_fetch(spec, install.major):
            return str(install.major), described_lack(install, absent)
        lacking = [name for name in libraries if not install.has_library(name)]
        if not lacking or not CONTRIB.issuperset(libraries):
            return None
        major = install.major
        lack = f"PostgreSQL {install.version} ({install.source}) does not include {', '.join(lacking)}"
    return (str(major), lack) if major >= OLDEST_MAJOR else None

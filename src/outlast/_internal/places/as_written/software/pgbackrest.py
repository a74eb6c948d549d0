"""Knows which releases of pgBackRest work with which versions of PostgreSQL."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.releases import is_older
from outlast._internal.deployment.stack.facts import statements, version_of
from outlast._internal.places.as_written.production.pgbackrest import uses_pgbackrest

PGBACKREST: Final = "pgbackrest"
_FIRST_RELEASES: Final = {12: "2.18", 13: "2.27", 14: "2.34", 15: "2.39", 16: "2.46", 17: "2.52", 18: "2.55"}
"""The first release of pgBackRest that knows each version of PostgreSQL. Source: its src/postgres/version.h."""


def supports(release: str, major: int) -> bool:
    """Return whether a release of pgBackRest may work with a major version of PostgreSQL."""
    return not is_older(release, _first_release(major))


def _first_release(major: int) -> str:
    return _FIRST_RELEASES.get(min(major, max(_FIRST_RELEASES)), "0")


def _forces_version(stack: Stack) -> bool:
    """Return whether the files tell pgBackRest which version of PostgreSQL to assume."""
    texts = (statements(host).lower().replace("_", "-") for host in stack.hosts)
    return any("pg-version-force" in text for text in texts)


def stated_conflict(stack: Stack) -> str:
    """Return a clause if the pgBackRest of one of the user's hosts cannot work with their PostgreSQL, or ""."""
    major = version_of(stack)
    if not major or not uses_pgbackrest(stack) or _forces_version(stack):
        return ""
    for host in stack.hosts:
        if (release := host.versions.get(PGBACKREST)) and not supports(release, major):
            return (
                f"pgBackRest {release} on {host.name} cannot archive or back up PostgreSQL {major}, which needs "
                f"{_first_release(major)} or newer"
            )
    return ""


def lab_conflict(stack: Stack, release: str, major: int) -> str:
    """Return a clause if the lab's pgBackRest cannot work with the lab's PostgreSQL, or ""."""
    if not release or supports(release, major) or not uses_pgbackrest(stack) or _forces_version(stack):
        return ""
    return (
        f"this machine's pgBackRest {release} cannot archive PostgreSQL {major}, so no backup can be tested; "
        f"install pgBackRest {_first_release(major)} or newer, or choose an older PostgreSQL with --set version=N"
    )


def version_differences(stack: Stack, release: str, major: int) -> Iterator[LabDifference]:
    """Yield what prevents a pass, whatever the runs show, if the lab has these versions."""
    file = stack.versions_file.origin if stack.versions_file else stack.origin
    if conflict := stated_conflict(stack):
        yield LabDifference(
            file=file, yours=conflict, lab="the lab does not run that pair; upgrade pgBackRest"
        )
    elif conflict := lab_conflict(stack, release, major):
        yield LabDifference(file=stack.origin, yours="pgBackRest archives the WAL", lab=conflict)

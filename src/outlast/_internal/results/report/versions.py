"""Formats the versions of the programs that ran, and the lab's assumptions about the user's hosts, for reports."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from outlast._internal.base.former_name import FORMER_NAME
from outlast._internal.results.report.postgresql_version import RAN


def program_versions(stored: Mapping[str, str]) -> dict[str, str]:
    """Return each program's version from a run's ``versions``, without the entries for images and builds."""
    return {
        name: version.partition(" (")[0]
        for name, version in stored.items()
        if name not in ("image", FORMER_NAME) and not name.startswith("build of ")
    }


def merged_versions(runs: Iterable[Mapping[str, str]]) -> dict[str, str]:
    """Merge the versions of several runs. A program that ran in several versions gets a comma-separated list."""
    found: dict[str, list[str]] = {}
    for versions in runs:
        for name, version in versions.items():
            found.setdefault(name, []).extend(version.split(", "))
    return {name: ", ".join(dict.fromkeys(versions)) for name, versions in found.items()}


def versions_line(versions: Mapping[str, str]) -> str:
    """Return the "Versions:" line, or "" if only PostgreSQL ran, because the heading already shows its version."""
    tested = {name: version for name, version in versions.items() if name != "outlast"}
    if tested.keys() <= {RAN}:
        return ""
    return "Versions: " + ", ".join(
        f"{name} {version.replace(', ', ' and ')}" for name, version in tested.items()
    )


def unobserved_in(cluster: Mapping[str, object]) -> str:
    """Return a stored cluster document's assumptions about the user's hosts, or "" if it has none."""
    section = cluster.get("stack")
    return str(section.get("unobserved", "")) if isinstance(section, Mapping) else ""


def unobserved_line(unobserved: str) -> str:
    """Return the "Not observed:" line that is shown next to the verdict, or "" if ``unobserved`` is empty."""
    return f"Not observed: {unobserved}." if unobserved else ""

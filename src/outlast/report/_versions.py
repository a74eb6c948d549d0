"""The versions of the programs that ran, and what the lab had to assume, as every report shows them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from outlast.former_name import FORMER_NAME
from outlast.report.postgresql_version import RAN


def program_versions(stored: Mapping[str, str]) -> dict[str, str]:
    """Return the version of each program in a run's ``versions``, which also describe images and builds."""
    return {
        name: version.partition(" (")[0]
        for name, version in stored.items()
        if name not in ("image", FORMER_NAME) and not name.startswith("build of ")
    }


def merged_versions(runs: Iterable[Mapping[str, str]]) -> dict[str, str]:
    """Return the versions of several runs. If they differ for a program, its value lists them."""
    found: dict[str, list[str]] = {}
    for versions in runs:
        for name, version in versions.items():
            found.setdefault(name, []).extend(version.split(", "))
    return {name: ", ".join(dict.fromkeys(versions)) for name, versions in found.items()}


def versions_line(versions: Mapping[str, str]) -> str:
    """Return the line that names the programs, or "" if only PostgreSQL ran, which the heading names."""
    tested = {name: version for name, version in versions.items() if name != "outlast"}
    if tested.keys() <= {RAN}:
        return ""
    return "Versions: " + ", ".join(
        f"{name} {version.replace(', ', ' and ')}" for name, version in tested.items()
    )


def unobserved_in(cluster: Mapping[str, object]) -> str:
    """Return what a stored cluster's lab had to assume about the user's hosts, or ""."""
    section = cluster.get("stack")
    return str(section.get("unobserved", "")) if isinstance(section, Mapping) else ""


def unobserved_line(unobserved: str) -> str:
    """Return the line that goes beside the verdict, or ""."""
    return f"Not observed: {unobserved}." if unobserved else ""

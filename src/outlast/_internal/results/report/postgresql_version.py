"""Reports which PostgreSQL version a run tested, and whether it matches the version in the cluster file."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.documents import JSON

RAN: Final = "PostgreSQL"
UPGRADED_FROM: Final = "PostgreSQL before the upgrade"
"""``RAN`` and ``UPGRADED_FROM`` are the keys under which a run's ``versions`` mapping stores PostgreSQL's version."""


@dataclass(frozen=True, slots=True)
class PostgresqlVersion:
    """The PostgreSQL versions of one run. A field is None if it is unknown or does not apply.

    Attributes:
        ran: The version that ran at the end, such as ``17.10``.
        wanted: The cluster's ``production_version``. If that is not set, this field is the cluster's ``version``,
            or None if the drill upgraded the cluster.
        upgraded_from: The version at the start of a drill that upgraded the cluster.
        other_series: The sentence of ``other_series_warning``, or "".
    """

    ran: str | None = None
    wanted: str | None = None
    upgraded_from: str | None = None
    other_series: str = ""

    @classmethod
    def of(cls, versions: Mapping[str, str], cluster: Mapping[str, JSON]) -> PostgresqlVersion:
        """Read the versions from a stored run's ``versions`` and cluster document."""
        upgraded_from = _number(versions.get(UPGRADED_FROM))
        wanted = cluster.get("production_version") or (None if upgraded_from else cluster.get("version"))
        return cls(
            _number(versions.get(RAN)),
            None if wanted is None else str(wanted),
            upgraded_from,
            other_series_warning(versions, cluster),
        )

    @property
    def label(self) -> str | None:
        """A label such as ``PostgreSQL 17.10``, or None if the version is unknown."""
        if self.ran is None:
            return None
        return f"PostgreSQL {f'{self.upgraded_from} upgraded to ' if self.upgraded_from else ''}{self.ran}"

    @property
    def warning(self) -> str | None:
        """A warning for the verdict if the tested version differs from the wanted one, or else None."""
        if self.other_series:
            return self.other_series
        if self.ran is None or self.wanted is None:
            return None
        wanted = self.wanted.split(".")
        tested = [re.split(r"\D", version) for version in (self.ran, self.upgraded_from) if version]
        if any(parts[: len(wanted)] == wanted for parts in tested):
            return None
        kind = "minor" if any(parts[0] == wanted[0] for parts in tested) else "major"
        return f"Different {kind} version: this ran on {self.label}, but your cluster has {self.wanted}."

    def to_document(self) -> dict[str, JSON]:
        """Return the fields that are added to a report's JSON."""
        return {"postgresql_version": self.ran, "version_warning": self.warning}


def other_series_warning(versions: Mapping[str, str], cluster: Mapping[str, object]) -> str:
    """Return a sentence that names each program of which another series ran than the user's files state, or ""."""
    section = cluster.get("stack")
    stated = section.get("stated_versions") if isinstance(section, Mapping) else None
    others = []
    for name, yours in stated.items() if isinstance(stated, Mapping) else ():
        ran = versions.get(name, "").partition(" (")[0]
        if ran and not _series(name, yours) <= _series(name, ran):
            others.append(
                f"{name} {ran.replace(', ', ' and ')} instead of your {yours.replace(', ', ' and ')}"
            )
    return f"This ran on {', and '.join(others)}." if others else ""


def _series(name: str, versions: str) -> set[tuple[str, ...]]:
    parts = 1 if name == RAN else 2
    return {tuple(re.findall(r"\d+", version)[:parts]) for version in versions.split(", ")}


def version_lines(runs: Iterable[tuple[JSON, JSON]]) -> tuple[str, ...]:
    """Return the lines about PostgreSQL versions for a verdict on several runs.

    Args:
        runs: The version and the version warning of each run.
    """
    pairs = list(runs)
    versions = dict.fromkeys(str(version) for version, _ in pairs if version)
    warnings = dict.fromkeys(str(warning) for _, warning in pairs if warning)
    return (*warnings, f"Ran on PostgreSQL {', '.join(versions)}.") if versions else ()


def _number(reported: str | None) -> str | None:
    """Extract ``15.8`` from a server_version such as ``15.8 (Debian 15.8-0+deb12u1)``."""
    match = re.match(r"\d\S*", reported or "")
    return match[0] if match else None
